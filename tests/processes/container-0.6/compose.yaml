# PennCloud on one machine, with a certificate from Let's Encrypt. See docs/running/container.md.
name: penncloud

services:
  cloud:
    build:
      context: .
      dockerfile: Containerfile
    image: localhost/penncloud
    # Options of `penncloud up`. The cloud tells its ports to browsers and mail programs, so they are the same
    # inside and outside.
    command:
      - --domain=${PENNCLOUD_DOMAIN:?set it in .env, for example to example.org}
      - --set=cluster.acme_names=${PENNCLOUD_HOST:?set it in .env, for example to cloud.example.org}
      - --set=smtp.hostname=${PENNCLOUD_HOST}
      - --set=http.sign_up=invitation
      - --base-port=443
      - --set=lb.clear_port=80
      - --smtp-port=25
      - --imap-port=143
      - --set=lb.imaps_port=993
      - --submission-port=587
      - --set=lb.submissions_port=465
    ports: ["25:25", "80:80", "143:143", "443:443", "465:465", "587:587", "993:993"]
    # Lets a user other than root listen on these ports, only inside the container.
    sysctls:
      - net.ipv4.ip_unprivileged_port_start=0
    volumes:
      - data:/srv/penncloud-data
      - backups:/srv/backups
    secrets: [admin_password]
    # Podman's default format of images drops the check of the Containerfile.
    healthcheck:
      test: [CMD, check-health]
      interval: 30s
      timeout: 20s
      start_period: 120s
    restart: unless-stopped
    stop_grace_period: 60s
    init: true
    cap_drop: [ALL]
    security_opt: [no-new-privileges]

volumes:
  data:
  backups:

secrets:
  admin_password:
    file: secrets/admin_password
