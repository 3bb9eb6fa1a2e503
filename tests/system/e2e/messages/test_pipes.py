"""The commands in real pipes and on terminals: any input, a reader that goes, signals and odd arguments."""

import contextlib
import fcntl
import os
import pty
import signal
import struct
import subprocess
import termios

from tests.fixtures.harness import BINARY, SLOW, TestCase, run_jetway, until

TIMEOUT = 30 * SLOW


class Pipes(TestCase):
    def setUp(self):
        super().setUp()
        (self.router,) = self.world.routers(self.world.write("one.yml", "machines: {alpha: {}}\n"), ["alpha"])
        self.world.process("copy", BINARY, "serve", "copy", "--exec", "cat", "--socket", self.router.socket)
        until(lambda: self.router.ask("lookup", service="copy")["instances"])

    def start(self, *words, **how):
        how = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, **how}
        process = subprocess.Popen([BINARY, *words, "--socket", self.router.socket], cwd=self.world.folder, **how)
        self.enterContext(process)
        self.addCleanup(process.kill)
        return process

    def test_data_is_never_taken_for_utf16(self):
        for data in struct.pack("<3i", 1, 10, 3), "hello\n".encode("utf-16-le"), "hello\n".encode("utf-16"):
            self.assertEqual(self.start("request", "copy", "--raw").communicate(data, TIMEOUT), (data, b""))

    def test_arguments_arrive_as_they_were_typed(self):
        for word in "++", "[a,b]", "[]":
            self.assertEqual(self.start("request", "copy", word).communicate(b"", TIMEOUT)[0].decode(), word + "\n")
        self.world.write("[a,b]", "x")
        self.assertEqual(self.start("map", "copy", "[a,b]", "--out=[c]").wait(TIMEOUT), 0)
        self.assertEqual((self.world.folder / "[c]/[a,b]").read_text(), "x")

    def test_a_pause_in_a_non_blocking_input_is_no_end(self):
        for words in ("request", "copy"), ("map", "copy"), ("9p", "rdwr", "/svc/copy/request"):
            with self.subTest(words):
                reading, writing = os.pipe()
                os.set_blocking(reading, False)
                os.write(writing, b"a\n")
                process = self.start(*words, stdin=reading)
                until(lambda end=reading: fcntl.ioctl(end, termios.FIONREAD, bytes(4)) == bytes(4))
                os.write(writing, b"b\n")
                os.close(writing)
                self.assertEqual((process.communicate(timeout=TIMEOUT)[0], process.returncode), (b"a\nb\n", 0))
                os.close(reading)

    def test_a_signal_ends_the_wait_for_a_line_and_the_input_stays_blocking(self):
        for words in ("9p", "rdwr", "/svc/copy/request"), ("debug",), ("map", "copy"):
            with self.subTest(words):
                reading, writing = os.pipe()
                os.write(writing, b"status\n")
                process = self.start(*words, stdin=reading)
                process.stdout.readline()
                self.assertTrue(os.get_blocking(reading))
                process.send_signal(signal.SIGINT)
                process.wait(TIMEOUT)
                os.close(reading)
                os.close(writing)

    def test_a_command_that_follows_ends_with_its_reader(self):
        for words in (("events",), ("watch", "copy"), ("9p", "tail", "/svc/route/events"), ("subscribe", "news"),
                      ("listen", "log")):
            with self.subTest(words):
                process = self.start(*words)
                process.stdout.close()
                self.assertEqual(process.wait(TIMEOUT), 0)

    def test_endless_input_is_refused(self):
        for words in (("request", "copy"), ("map", "copy"), ("publish", "news", "--lines"),
                      ("9p", "write", "/svc/copy/request")):
            with self.subTest(words), open("/dev/zero", "rb") as zeros:
                self.assertIn(b"64 MiB", self.start(*words, stdin=zeros).communicate(timeout=TIMEOUT)[1])

    def test_an_answer_does_not_control_the_terminal(self):
        for words in (("request", "copy", "--stream"), ("request", "copy", "--json"),
                      ("9p", "rdwr", "/svc/copy/request")):
            with self.subTest(words):
                keyboard, terminal = pty.openpty()
                process, shown = self.start(*words, stdout=terminal), b""
                os.close(terminal)
                process.communicate("é\x1b[2J\x9b\n".encode(), TIMEOUT)
                with contextlib.suppress(OSError), open(keyboard, "rb", 0) as screen:
                    while piece := screen.read(4096):
                        shown += piece
                self.assertRegex(shown.decode(), r"^[^\x1b\x9b]*é[^\x1b\x9b]*$")

    def test_a_printed_command_can_be_pasted(self):
        file = self.world.folder / "Ann's mesh/deployment.yml"
        done = run_jetway("init", "--address", "127.0.0.1:7900", "--machine", "hub", "--file", file, "--no-start")
        commands = [line.partition(": jetway ")[2] for line in done.stdout.splitlines() if ": jetway " in line]
        last_words = {subprocess.check_output(["sh", "-c", f"printf '%s\\n' {one}"], text=True).splitlines()[-1]
                      for one in commands}
        self.assertEqual(last_words, {str(file)})
