// Keeps an isolated command from reaching anything but its own processes: other machines, and this
// machine's servers, FIFOs and processes. A seccomp filter (direct_calls.h) suspends each system
// call that names a peer, so the rule also holds for static programs, and needs no namespace.
#pragma once

#include <linux/seccomp.h>
#include <sys/socket.h>

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <map>
#include <set>
#include <string>

namespace stepcast::cli {

/// What an isolated command can reach besides its own processes.
enum class Reach : std::uint8_t {
  kNothing,
  kHub,  ///< downloads from the Hugging Face Hub (tools/python/stepcast_capture/hub.py)
  kEverything,
};

/// Files in the scratch folder. The first describes the blocked peers, each followed by a null
/// character. The second exists if the command was ended because it only waited for them.
inline constexpr const char *kBlockedFile = "blocked", *kStalledFile = "stalled";

/// Judges the command's calls. It must run outside the isolation, in an ancestor of the command.
class Guard {
 public:
  Guard(Reach reach, std::filesystem::path scratch) : reach_(reach), scratch_(std::move(scratch)) {}

  bool is_active() const { return reach_ != Reach::kEverything; }

  /// Judges a call that connects, sends or signals, which the descriptor `listener` has received.
  /// Returns 0 if it may run, kPerformed, or the errno value with which it must fail.
  int error_for(const seccomp_notif& call, int listener);
  static constexpr int kPerformed = -1;

  /// Adds `peer` to kBlockedFile, and returns `error`.
  int block(const std::string& peer, int error);

  /// Returns whether the command does nothing but retry blocked calls.
  bool has_stalled() const { return has_stalled_; }

 private:
  class Caller;

  int error_for_signal(pid_t target);
  int error_for_address(const Caller& caller, std::uint64_t pointer, std::size_t size);
  int error_for_port(const Caller& caller, const sockaddr_storage& address);
  int error_for_path(const Caller& caller, const std::string& path);
  bool is_own_socket(const std::string& inode);
  void check_progress(pid_t blocked_thread);

  const Reach reach_;
  const std::filesystem::path scratch_;
  std::set<std::string> blocked_;
  bool has_blocked_call_ = false;  ///< whether block() was called for the current call
  /// Maps the inode of each socket of the command to a descriptor's link in /proc.
  std::map<std::string, std::filesystem::path> own_sockets_;
  /// Maps (is TCP, port) to the inode of the command's server.
  std::map<std::pair<bool, int>, std::string> own_servers_;
  /// The start of the period over which progress is judged, and the command's CPU time by then.
  std::chrono::steady_clock::time_point period_start_;
  double cpu_seconds_ = 0;
  std::set<std::int64_t> seconds_with_retries_;
  bool has_stalled_ = false;
};

}  // namespace stepcast::cli
