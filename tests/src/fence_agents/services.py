#!/usr/bin/python3 -ES
"""Stand-ins for the services that fence agents talk to. They switch the lab's power.

`serve` answers on the node's loopback address as a BMC with Redfish, Proxmox VE,
vCenter and fence_virtd. `virsh` is libvirt's command.
"""

import json
import os
import socket
import socketserver
import ssl
import struct
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qs, urlsplit

FIRST_VMID = 101
# A request of fence_virt, and its answers.
VIRT_REQUEST_BYTES = 176
VIRT_ORDERS = {1: ["off"], 2: ["off", "on"], 3: ["on"]}
VIRT_STATUS, VIRT_LIST = 4, 6
VIRT_DONE, VIRT_FAILED, VIRT_OFF, VIRT_GUESTS = b"\0", b"\1", b"\2", b"\xfd"


def lab(op: str, node: str = "") -> dict[str, Any]:
    with socket.socket(socket.AF_UNIX) as line:
        line.connect("/run/lab/fence.sock")
        request = {"op": op, "node": node} if node else {"op": op}
        line.sendall(json.dumps(request).encode() + b"\n")
        answer: dict[str, Any] = json.loads(line.makefile().readline())
        return answer


def guests() -> list[str]:
    return list(lab("list")["nodes"])


def state(node: str, on: str, off: str) -> str:
    return on if lab("status", node)["power"] == "on" else off


def redfish(path: list[str], body: bytes) -> object:
    match path:
        case ["Systems", node]:
            reset = {"target": f"/redfish/v1/Systems/{node}/Reset"}
            return {
                "PowerState": state(node, "On", "Off"),
                "Actions": {"#ComputerSystem.Reset": reset},
            }
        case ["Systems", node, "Reset"]:
            lab({"On": "on", "ForceOff": "off"}[json.loads(body)["ResetType"]], node)
            return {}
    return None


def proxmox(path: list[str]) -> object:
    ids = {str(vmid): node for vmid, node in enumerate(guests(), FIRST_VMID)}
    match path:
        case ["access", "ticket"]:
            return {"ticket": "ticket", "CSRFPreventionToken": "token"}
        case ["nodes"]:
            return [{"node": "host"}]
        case ["nodes", "host", "qemu"]:
            return [
                {"vmid": vmid, "name": n, "status": state(n, "running", "stopped")}
                for vmid, n in ids.items()
            ]
        case ["nodes", "host", "qemu", vmid, "status", "current"]:
            return {"status": state(ids[vmid], "running", "stopped")}
        case ["nodes", "host", "qemu", vmid, "status", order]:
            lab({"start": "on", "stop": "off"}[order], ids[vmid])
            return "UPID:host"
    return None


def vcenter(path: list[str], query: str) -> object:
    match path:
        case ["com", "vmware", "cis", "session"]:
            return "session"
        case ["vcenter", "vm"]:
            wanted = parse_qs(query).get("filter.names", guests())
            on, off = "POWERED_ON", "POWERED_OFF"
            return [
                {"vm": f"vm-{node}", "name": node, "power_state": state(node, on, off)}
                for node in guests()
                if node in wanted
            ]
        case ["vcenter", "vm", vm, "power", order]:
            lab({"start": "on", "stop": "off"}[order], vm.removeprefix("vm-"))
    return None


class Web(BaseHTTPRequestHandler):
    def answer(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        url = urlsplit(self.path)
        value: object = None
        match url.path.strip("/").split("/"):
            case ["redfish", "v1", *path]:
                value = redfish(path, body)
            case ["api2", "json", *path]:
                value = {"data": proxmox(path)}
            case ["rest", *path]:
                value = {"value": vcenter(path, url.query)}
        text = json.dumps(value).encode()
        self.send_response(404 if value is None else 200)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_POST = do_DELETE = answer


class Virtd(socketserver.StreamRequestHandler):
    """fence_virtd's listener for TCP, without authentication."""

    def handle(self) -> None:
        request = self.rfile.read(VIRT_REQUEST_BYTES)
        order, node = request[0], request[4:68].split(b"\0")[0].decode()
        answer = VIRT_DONE
        if order == VIRT_LIST:
            entries = [
                struct.pack("64s64sBx", guest.encode(), f"uuid-{number}".encode(), 1)
                for number, guest in enumerate(guests())
            ]
            answer = VIRT_GUESTS + b"".join(entries) + bytes(130) + VIRT_DONE
        elif order == VIRT_STATUS:
            is_on = node in guests() and state(node, "on", "") == "on"
            answer = VIRT_DONE if is_on else VIRT_OFF
        elif not all(lab(op, node)["ok"] for op in VIRT_ORDERS.get(order, [])):
            answer = VIRT_FAILED
        self.wfile.write(answer)


def serve() -> None:
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain("/run/lab/fence/tls.crt", "/run/lab/fence/tls.key")
    web = ThreadingHTTPServer(("127.0.0.1", 8443), Web)
    web.socket = tls.wrap_socket(web.socket, server_side=True)
    virtd = socketserver.ThreadingTCPServer(("127.0.0.1", 1229), Virtd)
    if os.fork() == 0:
        os.setsid()
        threading.Thread(target=web.serve_forever).start()
        virtd.serve_forever()


def virsh(words: list[str]) -> None:
    match words:
        case ["list", "--all"]:
            print(" Id   Name    State\n----------------------")
            for number, node in enumerate(guests(), 1):
                print(f" {number}    {node}   {state(node, 'running', 'shut off')}")
        case [_, node] if node not in guests():
            sys.exit(f"error: failed to get domain '{node}'")
        case ["domstate", node]:
            print(state(node, "running", "shut off"))
        case [order, node]:
            lab({"start": "on", "destroy": "off"}[order], node)


if sys.argv[1] == "serve":
    serve()
else:
    virsh(sys.argv[2:])
