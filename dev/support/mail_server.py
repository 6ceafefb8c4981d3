"""A mail server for tests, on aiosmtpd. It writes its ports to `ports`, and a line of JSON for each login and mail to `events`.

The local part of a recipient chooses the reply: `left` gets 550, and `full` gets 452 until the file `emptied` exists.
A mail with `poison` gets 554. QUIT gets no reply on the port `plain`.
"""

import asyncio
import email
import email.policy
import json
import os
import ssl
from collections.abc import Callable
from typing import Any

from aiosmtpd.smtp import SMTP, AuthResult, Envelope, Session


def record(**event: object) -> None:
    with open("events", "a") as file:
        file.write(json.dumps(event) + "\n")


def publish(ports: dict[str, int]) -> None:
    with open("ports.new", "w") as file:
        json.dump(ports, file)
    os.rename("ports.new", "ports")


class Handler:
    async def handle_RCPT(self, server: SMTP, session: Session, envelope: Envelope, address: str, options: list[str]) -> str:
        if address.startswith("left@"):
            return "550 5.1.1 No such user"
        if address.startswith("full@") and not os.path.exists("emptied"):
            return "452 4.2.2 Mailbox full"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server: SMTP, session: Session, envelope: Envelope) -> str:
        mail = email.message_from_bytes(envelope.original_content or b"", policy=email.policy.default)
        text = mail.get_content()
        if "poison" in text:
            return "554 5.7.1 This looks like spam"
        record(to=envelope.rcpt_tos, subject=str(mail["subject"]), text=text)
        return "250 OK"


class NoGoodbye(Handler):
    async def handle_QUIT(self, server: SMTP, session: Session, envelope: Envelope) -> None:
        await asyncio.sleep(3600)


def check(server: SMTP, session: Session, envelope: Envelope, mechanism: str, data: Any) -> AuthResult:
    is_good = (data.login, data.password) == (b"user", b"p@ss:word")
    record(login=mechanism, is_good=is_good)
    return AuthResult(success=is_good, handled=False)


async def main() -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("cert.pem", "key.pem")
    secure: dict[str, Any] = {
        "hostname": "localhost",
        "tls_context": context,
        "require_starttls": True,
        "authenticator": check,
        "auth_required": True,
    }
    kinds: dict[str, Callable[[], SMTP]] = {
        "starttls": lambda: SMTP(Handler(), enable_SMTPUTF8=True, **secure),
        "login": lambda: SMTP(Handler(), auth_exclude_mechanism=["PLAIN"], **secure),
        "plain": lambda: SMTP(NoGoodbye(), hostname="localhost"),
    }
    servers = {name: await asyncio.get_running_loop().create_server(kind, "127.0.0.1", 0) for name, kind in kinds.items()}
    publish({name: server.sockets[0].getsockname()[1] for name, server in servers.items()})
    await asyncio.sleep(3600)


asyncio.run(main())
