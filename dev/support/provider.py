"""An identity provider for the tests. It listens on a free port of localhost, and prints the port.

oidc-provider-mock implements OpenID Connect. This script also requires PKCE (RFC 7636), rotates the key on request, and signs any
claims that a test sends. Claims of a user (PUT /users/NAME) override those of the ID token.
"""

import base64
import hashlib
import hmac
import json

import flask
import oidc_provider_mock
import werkzeug.serving
from authlib import jose
from oidc_provider_mock._storage import storage

app = oidc_provider_mock.app(require_nonce=True)
challenges = {}
looks = []


def base64url(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


@app.after_request
def remember_challenge(response):
    location = response.headers.get("Location", "")
    if flask.request.path == "/oauth2/authorize" and "code=" in location:
        assert flask.request.args["code_challenge_method"] == "S256"
        code = location.split("code=")[1].split("&")[0]
        challenges[code] = flask.request.args["code_challenge"]
    return response


@app.before_request
def check_verifier():
    if flask.request.path == "/jwks":
        looks.append(1)
    if flask.request.path == "/oauth2/token":
        verifier = flask.request.form.get("code_verifier", "")
        if challenges.get(flask.request.form.get("code")) != base64url(hashlib.sha256(verifier.encode()).digest()):
            return flask.jsonify({"error": "invalid_grant", "error_description": "wrong code, or wrong code_verifier"}), 400


@app.get("/test/looks")
def count_looks():
    return flask.jsonify(len(looks))


@app.post("/test/rotate")
def rotate():
    storage.jwk = jose.RSAKey.generate_key(is_private=True)
    return flask.jsonify(True)


@app.post("/test/sign")
def sign():
    """`by`: rs256 (its own key), stranger (another key), none, or hs256 (its public key, used as a shared secret)."""
    wanted = flask.request.json
    if wanted["by"] in ("rs256", "stranger"):
        key = storage.jwk if wanted["by"] == "rs256" else jose.RSAKey.generate_key(is_private=True)
        return jose.jwt.encode({"alg": "RS256"}, wanted["claims"], key).decode()
    head = base64url(json.dumps({"typ": "JWT", "alg": {"none": "none", "hs256": "HS256"}[wanted["by"]]}).encode())
    text = head + "." + base64url(json.dumps(wanted["claims"]).encode())
    public = storage.jwk.as_pem(is_private=False)
    signature = b"" if wanted["by"] == "none" else hmac.digest(public, text.encode(), "sha256")
    return text + "." + base64url(signature)


server = werkzeug.serving.make_server("localhost", 0, app, threaded=True)
print(server.server_port, flush=True)
server.serve_forever()
