# shellcheck shell=bash
# Starts the webhook of docs/use/events.md, which accepts every message.
python3 -c '
from http.server import BaseHTTPRequestHandler, HTTPServer

class Webhook(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(204)
        self.end_headers()

HTTPServer(("127.0.0.1", 8080), Webhook).serve_forever()
' >webhook.log 2>&1 &
curl -fsS --retry 30 --retry-delay 1 --retry-connrefused --data '' http://127.0.0.1:8080/
# Creates the bucket that sends the events.
cairn admin bucket create photos
