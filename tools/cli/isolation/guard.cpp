#include "tools/cli/isolation/guard.h"

#include <fcntl.h>
#include <ifaddrs.h>
#include <linux/openat2.h>
#include <netdb.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <fstream>

#include "sim/base/file_pieces.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "tools/cli/isolation/process_tree.h"
#include "tools/preload/kernel.h"

namespace stepcast::cli {
namespace {

/// The name that the recorder gives a thread while it sends a read-only request to the Hub.
constexpr std::string_view kHubThread = "stepcast-hub";

/// Sockets that store nothing: the C library's lookup of users, groups and hosts, and NVIDIA's
/// driver.
constexpr std::string_view kHarmlessSockets =
    "*/run/nscd/socket */run/nslcd/socket /run/systemd/userdb/* "
    "/run/systemd/resolve/io.systemd.Resolve /var/lib/sss/pipes/nss "
    "*/winbindd/pipe */run/nvidia-* */nvidia-mps/*";

struct HostAndPort {
  std::string host;
  int port = 0;
};

/// Returns an empty host unless `address` is an IP address.
HostAndPort host_and_port(const sockaddr* address) {
  char host[NI_MAXHOST] = {}, port[NI_MAXSERV] = {};
  if (address == nullptr || (address->sa_family != AF_INET && address->sa_family != AF_INET6))
    return {};
  getnameinfo(address, sizeof(sockaddr_in6), host, sizeof host, port, sizeof port,
              NI_NUMERICHOST | NI_NUMERICSERV);
  constexpr std::string_view kMappedPrefix = "::ffff:";
  return {host + (std::string_view(host).starts_with(kMappedPrefix) ? kMappedPrefix.size() : 0),
          std::atoi(port)};
}

bool is_this_machine(const std::string& host) {
  bool is_found = is_listed(host, "127.* 0.0.0.0 ::1 ::");
  if (ifaddrs* list = nullptr; !is_found && getifaddrs(&list) == 0) {
    for (const ifaddrs* entry = list; entry != nullptr; entry = entry->ifa_next)
      is_found |= host_and_port(entry->ifa_addr).host == host;
    freeifaddrs(list);
  }
  return is_found;
}

/// Returns the rows of a table, as in /proc, split at spaces.
std::vector<std::vector<std::string>> proc_table(const std::string& file) {
  std::vector<std::vector<std::string>> rows;
  std::ifstream table(file);
  for (std::string line; std::getline(table, line);) rows.push_back(split_at(line, " \t"));
  return rows;
}

bool is_name_server(const HostAndPort& peer) {
  constexpr int kDnsPort = 53;
  return peer.port == kDnsPort &&
         std::ranges::any_of(proc_table("/etc/resolv.conf"), [&](const auto& row) {
           return row.size() >= 2 && row[0] == "nameserver" && row[1] == peer.host;
         });
}

/// Returns the inode of the socket to which a link in /proc/PID/fd leads, or "" for another file.
std::string socket_inode(const std::filesystem::path& link) {
  std::error_code failed;
  const auto words = split_at(std::filesystem::read_symlink(link, failed).string(), "[]");
  return words.size() == 2 && words[0] == "socket:" ? words[1] : "";
}

}  // namespace

/// The thread whose system call is suspended.
class Guard::Caller {
 public:
  Caller(const seccomp_notif& call, int listener)
      : folder("/proc/" + std::to_string(call.pid)),
        descriptor(std::to_string(static_cast<int>(call.data.args[0]))),
        call_(call),
        listener_(listener) {}

  /// Copies `size` bytes from the thread's memory, and returns whether that was possible.
  bool read(std::uint64_t pointer, void* into, std::size_t size) const {
    const Descriptor memory(open((folder + "/mem").c_str(), O_RDONLY | O_CLOEXEC));
    return pread(memory.number(), into, size, static_cast<off_t>(pointer)) ==
           static_cast<ssize_t>(size);
  }

  std::string name() const {
    std::string line;
    std::getline(std::ifstream(folder + "/comm"), line);
    return line;
  }

  /// Returns the protocol of the socket that is the call's first argument, such as "TCPv6".
  std::string protocol() const {
    char text[32] = {};
    getxattr((folder + "/fd/" + descriptor).c_str(), "system.sockprotoname", text, sizeof text - 1);
    return text;
  }

  /// Returns the process that the call's first argument refers to. That is 0 if the process has
  /// ended, and -1 if it is not known.
  pid_t process_of_descriptor() const {
    for (const auto& row : proc_table(folder + "/fdinfo/" + descriptor))
      if (row.size() == 2 && row[0] == "Pid:") return std::max(std::stoi(row[1]), 0);
    return -1;
  }

  /// Opens `path` as the thread sees it, with O_PATH. On failure, the result is closed.
  Descriptor find(const std::string& path) const {
    constexpr int kFlags = O_PATH | O_CLOEXEC;
    if (const char* const rest = preload::below(path.c_str(), "/proc/self"))
      return Descriptor(open((folder + rest).c_str(), kFlags));
    std::error_code failed;
    const std::filesystem::path full =
        std::filesystem::read_symlink(folder + "/cwd", failed) / path;
    const Descriptor root(open((folder + "/root").c_str(), kFlags));
    const open_how how{.flags = kFlags, .mode = 0, .resolve = RESOLVE_IN_ROOT};
    return Descriptor(
        preload::kernel::call(SYS_openat2, root.number(), full.c_str(), &how, sizeof how));
  }

  /// Performs a suspended connect() of a UDP socket, by replacing that socket with one that cannot
  /// send. Returns false for another call, and before Linux 5.9.
  bool connect_without_sending(const sockaddr_storage& address) const {
    const Descriptor mute(socket(address.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0));
    const seccomp_notif_addfd replacement{.id = call_.id,
                                          .flags = SECCOMP_ADDFD_FLAG_SETFD,
                                          .srcfd = static_cast<unsigned>(mute.number()),
                                          .newfd = static_cast<unsigned>(call_.data.args[0]),
                                          .newfd_flags = O_CLOEXEC};
    return call_.data.nr == SYS_connect &&
           connect(mute.number(), reinterpret_cast<const sockaddr*>(&address), sizeof address) ==
               0 &&
           shutdown(mute.number(), SHUT_WR) == 0 &&
           ioctl(listener_, SECCOMP_IOCTL_NOTIF_ADDFD, &replacement) >= 0;
  }

  const std::string folder, descriptor;

 private:
  const seccomp_notif& call_;
  const int listener_;
};

int Guard::error_for(const seccomp_notif& call, int listener) {
  const Caller caller(call, listener);
  const auto& arguments = call.data.args;
  int error = 0;
  has_blocked_call_ = false;
  if (call.data.nr == SYS_kill || call.data.nr == SYS_rt_sigqueueinfo) {
    error = error_for_signal(static_cast<pid_t>(arguments[0]));
  } else if (call.data.nr == SYS_pidfd_send_signal) {
    error = error_for_signal(caller.process_of_descriptor());
  } else if (reach_ == Reach::kHub && caller.name() == kHubThread) {
    seconds_with_retries_.clear();
  } else if (call.data.nr == SYS_connect) {
    error = error_for_address(caller, arguments[1], static_cast<socklen_t>(arguments[2]));
  } else if (call.data.nr == SYS_sendto) {
    error = error_for_address(caller, arguments[4], static_cast<socklen_t>(arguments[5]));
  } else {
    const unsigned count = call.data.nr == SYS_sendmmsg ? static_cast<unsigned>(arguments[2]) : 1;
    for (unsigned i = 0; i < count && error == 0; ++i) {
      msghdr message{};
      error = caller.read(arguments[1] + i * sizeof(mmsghdr), &message, sizeof message)
                  ? error_for_address(caller, reinterpret_cast<std::uintptr_t>(message.msg_name),
                                      message.msg_namelen)
                  : block("an unknown address", EPERM);
    }
  }
  if (has_blocked_call_) check_progress(static_cast<pid_t>(call.pid));
  return error;
}

int Guard::error_for_signal(pid_t target) {
  // A negative target is a process group, 0 is the caller's group, and -1 is every process.
  const auto is_target = [&](const Process& own) {
    return own.id == target || own.group == -target ||
           access(printed("/proc/%d/task/%d", own.id, target).c_str(), F_OK) == 0;
  };
  if (target == 0 || std::ranges::any_of(descendants(), is_target)) return 0;
  if (kill(target, 0) != 0 && errno == ESRCH) return ESRCH;
  return block("the process " + std::to_string(target), EPERM);
}

int Guard::error_for_address(const Caller& caller, std::uint64_t pointer, std::size_t size) {
  // Without an address, the data goes to a peer that was judged when the socket was connected.
  if (pointer == 0 || size == 0) return 0;
  sockaddr_storage address{};
  if (size > sizeof address || !caller.read(pointer, &address, size))
    return block("an unknown address", EPERM);
  if (address.ss_family == AF_NETLINK || address.ss_family == AF_UNSPEC) return 0;
  if (address.ss_family != AF_UNIX) return error_for_port(caller, address);
  const char* const path = reinterpret_cast<const sockaddr_un*>(&address)->sun_path;
  if (path[0] != 0) return error_for_path(caller, path);
  // The kernel lists an abstract address with "@" for each null character.
  std::string name(path, size - std::min(size, offsetof(sockaddr_un, sun_path)));
  std::ranges::replace(name, '\0', '@');
  constexpr std::size_t kInode = 6, kName = 7;
  const std::vector<std::string> words = split_at(name, " \t");
  bool is_bound = false;
  for (const auto& row : proc_table(caller.folder + "/net/unix")) {
    if (row.size() <= kName ||
        !std::equal(row.begin() + kName, row.end(), words.begin(), words.end()))
      continue;
    if (is_own_socket(row[kInode])) return 0;
    is_bound = true;
  }
  return is_bound ? block("the socket " + name, ECONNREFUSED) : ECONNREFUSED;
}

int Guard::error_for_port(const Caller& caller, const sockaddr_storage& address) {
  const HostAndPort peer = host_and_port(reinterpret_cast<const sockaddr*>(&address));
  const std::string protocol = caller.protocol();
  const bool is_tcp = protocol.starts_with("TCP");
  if (!is_tcp && !is_listed(protocol, "UDP UDPv6"))
    return block("a peer over " + protocol, ENETUNREACH);
  if (reach_ == Reach::kHub && is_name_server(peer)) return 0;
  const std::string name = peer.host + " port " + std::to_string(peer.port);
  // Scripts find their own address by connecting a UDP socket to any other machine.
  if (!is_this_machine(peer.host))
    return !is_tcp && caller.connect_without_sending(address) ? kPerformed
                                                              : block(name, ENETUNREACH);
  // Reading the kernel's tables takes milliseconds, so remember a server while it stays open.
  std::string& known = own_servers_[{is_tcp, peer.port}];
  if (!known.empty() && socket_inode(own_sockets_.at(known)) == known) return 0;
  known.clear();
  constexpr std::size_t kAddress = 1, kState = 3, kInode = 9;
  constexpr std::string_view kListening = "0A";
  std::string server;
  for (const char* const version : {"", "6"})
    for (const auto& row : proc_table(caller.folder + (is_tcp ? "/net/tcp" : "/net/udp") + version))
      if (row.at(kAddress).ends_with(printed(":%04X", peer.port)) &&
          (!is_tcp || row.at(kState) == kListening) && !is_own_socket(server = row.at(kInode)))
        return block(name, ENETUNREACH);
  known = server;
  // Even a port without a server stays closed, since a firewall rule may forward it.
  return known.empty() ? ECONNREFUSED : 0;
}

int Guard::error_for_path(const Caller& caller, const std::string& path) {
  const Descriptor found = caller.find(path);
  if (!found.is_open()) return errno == ENOENT ? ENOENT : block("the socket " + path, ECONNREFUSED);
  preload::Path real;
  struct stat inside {};
  struct stat outside {};
  if (!preload::kernel::path_of(found.number(), real) || fstat(found.number(), &inside) != 0)
    return errno;
  // The command's own sockets are in a scratch folder, or on an overlay that only it sees. An
  // overlay keeps the inode number of the user's file, except that it may set the highest bits.
  const bool is_users =
      stat(real.text(), &outside) == 0 &&
      static_cast<unsigned>(outside.st_ino) == static_cast<unsigned>(inside.st_ino) &&
      preload::below(real.text(), scratch_.c_str()) == nullptr;
  return is_users && !is_listed(real.text(), kHarmlessSockets)
             ? block(std::string("the socket ") + real.text(), ECONNREFUSED)
             : 0;
}

bool Guard::is_own_socket(const std::string& inode) {
  if (own_sockets_.contains(inode)) return true;
  std::error_code failed;
  for (const Process& process : descendants())
    for (std::filesystem::directory_iterator entry(printed("/proc/%d/fd", process.id), failed), end;
         entry != end; entry.increment(failed))
      own_sockets_.emplace(socket_inode(*entry), *entry);
  return own_sockets_.contains(inode);
}

int Guard::block(const std::string& peer, int error) {
  has_blocked_call_ = true;
  if (blocked_.insert(peer).second)
    std::ofstream(scratch_ / kBlockedFile, std::ios::app) << peer << '\0';
  return error;
}

// A blocked call only fails, because many libraries try the network and go on without it. A script
// that waits for a server would then never end, so it is stopped once it has retried for a period
// in which it has hardly computed. Background threads, such as a tracker's, do not count.
void Guard::check_progress(pid_t blocked_thread) {
  constexpr std::int64_t kPeriodSeconds = 20;
  constexpr std::size_t kFewestRetries = 3;
  constexpr double kIdleCpuShare = 0.1;
  const std::vector<Process> processes = descendants();
  if (std::ranges::count(processes, blocked_thread, &Process::id) == 0) return;
  double cpu_seconds = 0;
  for (const Process& process : processes) cpu_seconds += process.cpu_seconds;
  const auto now = std::chrono::steady_clock::now();
  const std::int64_t seconds = (now - period_start_) / std::chrono::seconds(1);
  if (seconds_with_retries_.empty() ||
      cpu_seconds - cpu_seconds_ >
          kIdleCpuShare * static_cast<double>(std::max(seconds, kPeriodSeconds))) {
    period_start_ = now;
    cpu_seconds_ = cpu_seconds;
    seconds_with_retries_ = {0};
    return;
  }
  seconds_with_retries_.insert(seconds);
  has_stalled_ = seconds >= kPeriodSeconds && seconds_with_retries_.size() > kFewestRetries;
  if (has_stalled_) std::ofstream(scratch_ / kStalledFile).put('\n');
}

}  // namespace stepcast::cli
