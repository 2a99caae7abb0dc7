# One Cairn server with its data in a volume. See docs/reference/other-setups.md.
# For websites, remove the mark "#websites" and one space from the lines that begin with it.
name: cairn-single

services:
  cairn:
    image: localhost/cairn
    command: [serve, /data]
    environment:
      # Taken from your shell or from a file .env. Without them, the server generates keys:
      # docker compose exec cairn cat /state/root-keys.env
      CAIRN_ROOT_ACCESS_KEY:
      CAIRN_ROOT_SECRET_KEY:
      CAIRN_SERVE_STATE_DIRECTORY: /state
      CAIRN_SERVE_PUBLIC_URL: http://127.0.0.1:9000
      # Behind the published port, the server cannot tell that the browser is on this machine.
      CAIRN_CONSOLE_PUBLIC_URL: http://127.0.0.1:9001
      # Created at the first start. Back it up: without it, no object can be read.
      CAIRN_CLUSTER_MASTER_KEY_FILE: /state/master.key
#websites       CAIRN_WEBSITE_ADDRESS: 0.0.0.0:9003
    ports:
      # Turn on HTTPS before you publish these ports to a network.
      - 127.0.0.1:9000:9000
      - 127.0.0.1:9001:9001
#websites       - 127.0.0.1:9003:9003
    volumes:
      - data:/data
      - state:/state
    healthcheck:
      test: [CMD, cairn, healthcheck]
      interval: 2s
      start_period: 1m
    restart: unless-stopped
    stop_grace_period: 45s

volumes:
  data:
  state:
