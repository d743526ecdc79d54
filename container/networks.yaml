# The values of PENNCLOUD_NETWORK, for compose.yaml. Each lets a user other than root listen on ports below 1024.
services:
  # The cloud sees the addresses of all clients, and other machines can join it.
  host:
    network_mode: host
    # The entry point takes this right, and then sets no-new-privileges itself.
    cap_add: [NET_BIND_SERVICE]

  bridge:
    ports: ["25:25", "80:80", "143:143", "443:443", "465:465", "587:587", "993:993", "3478:3478", "3478:3478/udp"]
    sysctls:
      - net.ipv4.ip_unprivileged_port_start=0
    security_opt: [no-new-privileges]
