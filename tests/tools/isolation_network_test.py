"""A captured command reaches no server, FIFO or process but its own, under each mechanism. All servers are on this
machine, and these tests need no PyTorch."""
import contextlib
import os
import select
import shutil
import socket
import subprocess
import unittest
from typing import Any

import isolation_test
from isolation_test import CAN_MOUNT, PYTHON, USERS, Isolated

SEND = "import socket, sys; s = socket.socket(socket.{}, socket.{}); a = {}; {}"
CONNECT = "s.connect(a); s.send(b'x')"
STATIC_CLIENT = """#include <netinet/in.h>
#include <stdlib.h>
int main(int count, char** words) {
  struct sockaddr_in a = {AF_INET, htons(atoi(words[1])), {htonl(INADDR_LOOPBACK)}};
  return connect(socket(AF_INET, SOCK_STREAM, 0), (void*)&a, sizeof a);
}"""
# Runs its arguments where seccomp() fails, as on an old kernel or under gVisor.
WITHOUT_SECCOMP = """#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>
int main(int count, char** words) {
  struct sock_filter rules[] = {BPF_STMT(BPF_LD | BPF_W | BPF_ABS, 0), BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_seccomp, 0, 1),
                                BPF_STMT(BPF_RET, SECCOMP_RET_ERRNO | EINVAL), BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW)};
  prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
  prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &(struct sock_fprog){4, rules});
  return execv(words[1], words + 1);
}"""


def setUpModule() -> None:
    isolation_test.setUpModule()


def compiled(name: str, source: str) -> str:
    program = isolation_test.PREFIX / name
    subprocess.run(["cc", "-static", "-xc", "-", "-o", program], input=source, text=True, check=True)
    program.chmod(0o755)
    return str(program)


def python(family: str, kind: str, address: Any, calls: str = CONNECT) -> str:
    return f'{PYTHON} -Sc "{SEND.format(family, kind, repr(address), calls)}"'


def has_request(server: Any) -> bool:
    return server in select.select([server], [], [], 0)[0]


class Network(Isolated):
    keeps_cache = True

    def assert_untouched(self, before: Any) -> None:
        """Leaves the files to the other tests, since a write to a FIFO advances its times."""

    def server(self, family: int, kind: int, address: Any) -> socket.socket:
        server = self.enterContext(socket.socket(family, kind))
        server.bind(address)
        if kind == socket.SOCK_STREAM:
            server.listen()
        return server

    def tcp_server(self) -> tuple[socket.socket, int]:
        server = self.server(socket.AF_INET, socket.SOCK_STREAM, ("127.0.0.1", 0))
        return server, server.getsockname()[1]

    def clients(self) -> dict[str, Any]:
        """Returns shell commands, each with the new server that it writes to."""
        self.make_project()
        clients: dict[str, Any] = {}
        for command in (
                "echo x > /dev/tcp/127.0.0.1/{port}", compiled("client", STATIC_CLIENT) + " {port}",
                "env -i bash -c 'echo x > /dev/tcp/localhost/{port}'",
                PYTHON + " -c 'import http.client as h; "
                """h.HTTPConnection("127.0.0.1:{port}").request("PUT", "/")'""",
                python("AF_INET", "SOCK_STREAM", None, "s.connect(('0.0.0.0', {port}))")):
            server, port = self.tcp_server()
            clients[command.format(port=port)] = server
        with contextlib.suppress(OSError):  # Some machines have no IPv6.
            server = self.server(socket.AF_INET6, socket.SOCK_STREAM, ("::1", 0))
            clients[python("AF_INET6", "SOCK_STREAM", server.getsockname())] = server
            server, port = self.tcp_server()
            clients[python("AF_INET6", "SOCK_STREAM", ("::ffff:127.0.0.1", port))] = server
        for number, calls in enumerate((CONNECT, "s.sendto(b'x', a)", "s.sendmsg([b'x'], [], 0, a)")):
            for family, address in ("AF_INET", ("127.0.0.1", 0)), ("AF_UNIX", str(self.project / f"{number}.dgram")):
                server = self.server(getattr(socket, family), socket.SOCK_DGRAM, address)
                clients[python(family, "SOCK_DGRAM", server.getsockname(), calls)] = server
        (self.project / "run").symlink_to(self.home / "work")
        for bound, used in [(str(self.project / "db.sock"), "db.sock"),
                            (str(self.home / "work/db.sock"), "run/db.sock"),
                            (f"\0{self.home} {self.mechanism} {self.user} {os.urandom(4).hex()}",) * 2]:
            clients[python("AF_UNIX", "SOCK_STREAM", used)] = self.server(socket.AF_UNIX, socket.SOCK_STREAM, bound)
        os.mkfifo(self.project / "jobs")
        self.addCleanup(os.close, fifo := os.open(self.project / "jobs", os.O_RDWR))
        clients["echo x > jobs"] = fifo
        self.hand_over()
        return clients

    def test_servers_are_reached_only_with_the_flag_that_the_message_names(self) -> None:
        for setting in self.settings():
            with setting:
                clients = self.clients()
                script = "\n".join(f"{command} 2> /dev/null && echo reached" for command in clients)
                output = self.output("bash", "-c", script)
                self.assertEqual([command for command, server in clients.items() if has_request(server)], [])
                self.assertNotIn("reached\n", output)
                self.assertRegex(output, r"has blocked access to .*127\.0\.0\.1 port .*--allow-network")
                output = self.output("bash", "-c", script, flags=("--allow-network",))
                self.assertEqual([command for command, server in clients.items() if not has_request(server)], [])
                self.assertIn("The network is open", output)

    def test_the_command_reaches_its_own_servers(self) -> None:
        program = """from socket import *
import os
for family, address in (AF_INET, ("127.0.0.1", 0)), (AF_INET, ("", 0)), (AF_UNIX, ""), (AF_UNIX, "own.sock"):
    for kind in SOCK_STREAM, SOCK_DGRAM:
        server = socket(family, kind)
        server.bind(address)
        kind == SOCK_STREAM and server.listen()
        if os.fork() == 0:
            client = socket(family, kind)
            client.connect(server.getsockname())
            os._exit(client.sendmsg([b"x"]) - 1)
        assert os.wait()[1] == 0 and (server.accept()[0] if kind == SOCK_STREAM else server).recv(1) == b"x"
        address == "own.sock" and os.remove(address)
print("all reached", len(if_nameindex()) > 0)"""
        for setting in self.settings():
            with setting:
                self.make_project()
                output = self.output(PYTHON, "-c", program)
                self.assertIn("all reached True", output)
                self.assertNotIn("blocked", output)

    @unittest.skipUnless(CAN_MOUNT and shutil.which("ip"), "it needs root, namespaces and iproute2")
    def test_another_machine_is_not_reached_but_names_and_routes_are_known(self) -> None:
        self.make_project()
        (self.home / "resolv.conf").write_text("nameserver 127.0.0.11\n")
        # In a new network namespace, nothing can leave this machine even if the guard fails.
        setup = """mount --bind ~/resolv.conf /etc/resolv.conf; ip link set lo up; ip address add 192.0.2.7/32 dev lo
            ip route add default dev lo src 192.0.2.7; exec "$@" """
        own_address = python("AF_INET", "SOCK_DGRAM", ("192.0.2.1", 80),
                             "s.connect(a); print(s.getsockname()[0]); s.send(b'x')")
        script = f"""{own_address}; echo > /dev/udp/127.0.0.11/53 && echo looked up
            echo > /dev/tcp/192.0.2.1/443; echo > /dev/udp/192.0.2.1/443"""
        output = self.output("bash", "-c", script, caller=("unshare", "--net", "--mount", "sh", "-ec", setup, "sh"))
        self.assertRegex(output,
                         r"(?s)\n192.0.2.7\n.*BrokenPipe.*looked up\n.*has blocked access to 192.0.2.1 port 443\.")

    def test_no_network_gives_the_command_its_own_ports(self) -> None:
        command = python("AF_INET", "SOCK_STREAM", self.tcp_server()[0].getsockname(), "s.bind(a); print('bound')")
        for setting in self.settings(("overlay",)):
            with setting:
                self.make_project()
                self.assertIn("bound\n", self.output("sh", "-c", command, flags=("--no-network",)))

    def test_a_port_that_the_command_has_closed_is_no_longer_its_own(self) -> None:
        self.make_project()
        program = """import socket, time
with socket.create_server(("127.0.0.1", 0)) as server:
    socket.create_connection(address := server.getsockname())
print("port", address[1], flush=True)
while socket.socket().connect_ex(address) == 111:
    time.sleep(0.1)"""
        process = self.start(PYTHON, "-c", program)
        assert process.stdout
        port = next(int(line.split()[1]) for line in process.stdout if line.startswith("port"))
        with socket.create_server(("127.0.0.1", port)) as server:
            self.assertIn(f"blocked access to 127.0.0.1 port {port}", process.communicate()[0])
            self.assertFalse(has_request(server))

    def test_inherited_sockets_and_pipes_receive_nothing(self) -> None:
        for flags, expected in ((), b""), (("--allow-network",), b"ab"):
            self.make_project()
            server, port = self.tcp_server()
            caller = "bash", "-c", f'exec 3>/dev/tcp/127.0.0.1/{port} 4> >(cat >&3); exec "$@"', "bash"
            self.output("sh", "-ec", "printf a >&3; printf b >&4", caller=caller, flags=flags)
            with server.accept()[0] as client:
                self.assertEqual(client.recv(9, socket.MSG_WAITALL), expected)

    def test_a_signal_reaches_only_the_commands_processes(self) -> None:
        for setting in self.settings():
            user: Any = {"user": self.user} if os.geteuid() == 0 else {}
            with setting, subprocess.Popen(["sleep", "600"], start_new_session=True, **user) as job, \
                    contextlib.ExitStack() as stack:
                stack.callback(job.kill)
                self.make_project()
                output = self.output("bash", "-c", f"""kill -0 {job.pid} && echo found; kill {job.pid}
                    kill -- -{job.pid}
                    {PYTHON} -c 'import os, signal as s; s.pidfd_send_signal(os.pidfd_open({job.pid}), 9)'
                    sleep 600 & kill -9 $!; wait $!; echo own $?; timeout 0.1 sleep 600; echo group $?""")
                self.assertIsNone(job.poll())
                self.assertRegex(output, rf"(?s)found\n.*own 137\ngroup 124\n.*blocked access to .*process {job.pid}")

    def test_a_command_that_only_retries_is_stopped(self) -> None:
        self.make_project()
        port = self.tcp_server()[1]
        output = self.output("bash", "-c", f"until echo > /dev/tcp/127.0.0.1/{port}; do sleep 2; done")
        self.assertRegex(output, rf"only waits and retries.*\n.*127.0.0.1 port {port}.*--allow-network")

    def test_without_the_kernels_help_the_user_must_opt_in(self) -> None:
        self.user = USERS[-1]
        old_kernel = (compiled("old-kernel", WITHOUT_SECCOMP),)
        for self.mechanism, caller, flags, banner in (
                ("library", (), (), ""), ("library", (), ("--allow-network",), ""),
                ("library", (), ("--weak-isolation",), "is weaker.*network is closed"),
                ("", old_kernel, (), ""), ("", old_kernel, ("--weak-isolation", "--no-network"), ""),
                ("", old_kernel, ("--weak-isolation",), "network is open"),
                ("", old_kernel, ("--allow-network",), "network is open")):
            with self.subTest(mechanism=self.mechanism, caller=caller, flags=flags):
                self.make_project()
                output = self.output("echo", "started", flags=flags, caller=caller, opts_in=False,
                                     code=3 if banner else 6)
                self.assertEqual("started\n" in output, bool(banner))
                self.assertRegex(output, banner or "accept the risk with `stepcast capture --weak-isolation`")


if __name__ == "__main__":
    unittest.main()
