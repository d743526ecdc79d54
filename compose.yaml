# One machine of PennCloud, with a certificate from Let's Encrypt. See docs/running/container.md.
name: penncloud

services:
  cloud:
    build:
      context: .
      dockerfile: Containerfile
      args:
        OFFICE: ${PENNCLOUD_OFFICE:-no}
    image: ${PENNCLOUD_IMAGE:-localhost/penncloud}
    environment:
      PENNCLOUD_HOST: ${PENNCLOUD_HOST:?set it in .env, for example to cloud.example.org}
      PENNCLOUD_OPTIONS: ${PENNCLOUD_OPTIONS:-}
    # Options of `penncloud up`. The cloud tells its ports to browsers and mail clients, so they are the same
    # inside and outside.
    command:
      - --domain=${PENNCLOUD_DOMAIN:?set it in .env, for example to example.org}
      - --base-port=443
      - --set=lb.clear_port=80
      - --smtp-port=25
      - --imap-port=143
      - --set=lb.imaps_port=993
      - --submission-port=587
      - --set=lb.submissions_port=465
    extends:
      file: container/networks.yaml
      service: ${PENNCLOUD_NETWORK:-bridge}
    volumes:
      - files:/srv
      - data:/srv/penncloud-data
      - backups:/srv/backups
      - ${PENNCLOUD_BACKUPS:-backups}:/mnt/backup
      - address:/run/address:ro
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

  # Runs keepalived for a floating address. It may change the host's network, but cannot read the cloud's data.
  address:
    profiles: [address]
    build:
      context: .
      dockerfile: Containerfile
      args:
        FLOATING_ADDRESS: "yes"
    image: localhost/penncloud-address
    command:
      - socat
      - UNIX-LISTEN:/run/address/socket,unlink-early,mode=660,fork,max-children=4
      - EXEC:penncloud address keeper,nofork
    user: "0:10001"
    network_mode: host
    volumes:
      - address:/run/address
    healthcheck:
      disable: true
    restart: unless-stopped
    init: true
    cap_drop: [ALL]
    cap_add: [NET_ADMIN, NET_RAW]
    security_opt: [no-new-privileges]

volumes:
  address:
  files:
  data:
  # External, so that `docker compose down --volumes` does not delete the backups together with the data.
  backups:
    external: true
    name: ${COMPOSE_PROJECT_NAME:-penncloud}_backups

secrets:
  admin_password:
    file: secrets/admin_password
