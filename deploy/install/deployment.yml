# The mesh that this machine belongs to. Every key is explained in `man deployment.yml`.
#
# To connect machines, leave this file as it is. These commands replace it:
#
#   sudo jetway init --address hub.example:9001    # on the first machine
#   sudo jetway invite laptop                      # there, for each further machine
#   sudo jetway join TOKEN                         # on that machine
#
# Check your changes:  jetway check /etc/jetway/deployment.yml
# Use them:            systemctl reload jetway

machines:
  "*": {}          # any machine, under its host name. Its programs can use each other's services.

# What the router remembers: decisions, revocations, virtual IPs, and the rules of the ingress.
state: /var/lib/jetway
