#!/bin/sh
# Something to record: colours, cursor movement and scrolling.
printf '\033[1;32m$\033[0m tty; ls --color /\n'
tty
ls --color=always -C /
printf '\n\033[1;32m$\033[0m render\n'
bar=
for step in $(seq 40); do
    bar="$bar "
    printf '\r\033[44m%s\033[0m\033[50G\033[33m%3d %%\033[0m' "$bar" $((step * 100 / 40))
    sleep 0.1
done
printf '\n\033[7m done \033[0m PTY -> parser -> renderer -> encoder -> display\n'
sleep 0.5
