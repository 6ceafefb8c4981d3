"""Verifies a request with the library of Standard Webhooks. The arguments are the key, the headers as JSON, and the body."""

import json
import sys

from standardwebhooks.webhooks import Webhook

key, headers, body = sys.argv[1:]
Webhook(key).verify(body, json.loads(headers))
