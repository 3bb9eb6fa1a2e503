# The mesh that this machine belongs to. All machines of a mesh can have the same file.
# Every key is explained in `man deployment.yml`.
#
# Check your changes:  jetway check /etc/jetway/deployment.yml
# Use them:            systemctl reload jetway

machines:
  "*": {}          # any machine, under its host name. Its programs can use each other's services.

# To connect several machines, let each one listen, and name one or more that the others can ask.
# Remove the lines above, and use these:
#
# insecure: true                  # no encryption: only for a network that you trust
# seeds: ["mesh.example:9001"]    # a DNS name or an address of one of your machines
# machines:
#   "*": {listen: "0.0.0.0:9001"}

# What Jetway remembers: the addresses of services (`names`), and the last good rules (`ingress`).
state: /var/lib/jetway
