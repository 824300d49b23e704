// Which ops have surely ended when another one starts: vector clocks over the streams of one rank.
#pragma once

#include <algorithm>
#include <array>
#include <type_traits>

#include "sim/program/program.h"

namespace stepcast {

/// Most programs have so few streams; clocks of that width are a quarter of the work.
inline constexpr int kFewStreams = 8;
/// Programs with context or expert parallelism, or two pipeline directions, have more.
inline constexpr int kSomeStreams = 20;

/// Calls visit(std::integral_constant<int, n>) with the width of clocks that the program needs.
template <typename Visit>
decltype(auto) with_clock_width(const Program& program, Visit visit) {
  if (program.streams.size() <= kFewStreams)
    return visit(std::integral_constant<int, kFewStreams>{});
  if (program.streams.size() <= kSomeStreams)
    return visit(std::integral_constant<int, kSomeStreams>{});
  return visit(std::integral_constant<int, kMaxStreams>{});
}

/// For each stream, how many of its ops have surely ended.
template <int kStreams>
struct StreamClock {
  std::array<std::uint32_t, kStreams> ended{};

  /// Takes a copy, and compares signed numbers, so that the loop becomes a few vector instructions.
  /// No stream has 2^31 ops. A clock of kSomeStreams fills five vectors.
  void join(StreamClock other) {
#pragma GCC unroll 5
    for (int s = 0; s < kStreams; ++s)
      ended[s] = static_cast<std::uint32_t>(
          std::max(static_cast<std::int32_t>(ended[s]), static_cast<std::int32_t>(other.ended[s])));
  }
  std::uint32_t& operator[](Stream stream) { return ended[static_cast<int>(stream)]; }
  std::uint32_t operator[](Stream stream) const { return ended[static_cast<int>(stream)]; }
};

/// Clocks of all streams while ops are issued one by one.
template <int kStreams>
class StreamOrder {
 public:
  using Clock = StreamClock<kStreams>;

  /// The next op of `stream`; returns its 1-based position there. Waits are joined before it is
  /// used.
  std::uint32_t issue(Stream stream) {
    catch_up(stream);
    return ++issued_[stream];
  }
  void wait(Stream stream, const Clock& event) { at(stream).join(event); }
  /// What is known to have ended once everything issued so far on `stream` has.
  Clock drained(Stream stream) const {
    Clock clock = clocks_[static_cast<int>(stream)];
    if (is_behind_host(stream)) clock.join(host_);
    clock[stream] = issued_[stream];
    return clock;
  }
  /// The CPU waits for `stream`: whatever is issued later on any stream starts after it.
  void host_wait(Stream stream) {
    host_ = drained(stream);
    behind_host_ = ~0u;
  }
  /// Has the op at `position` of stream `earlier` ended before the op last issued on `later`
  /// starts?
  bool ordered(Stream earlier, std::uint32_t position, Stream later) const {
    return earlier == later || clocks_[static_cast<int>(later)][earlier] >= position ||
           host_[earlier] >= position;
  }

 private:
  Clock& at(Stream stream) { return clocks_[static_cast<int>(stream)]; }
  bool is_behind_host(Stream stream) const { return behind_host_ >> static_cast<int>(stream) & 1; }
  void catch_up(Stream stream) {
    if (!is_behind_host(stream)) return;
    at(stream).join(host_);
    behind_host_ ^= 1u << static_cast<int>(stream);
  }

  std::array<Clock, kStreams> clocks_{};
  Clock host_;                     // the ops that the CPU has waited for
  std::uint32_t behind_host_ = 0;  // the streams, as bits, whose clocks do not include `host_` yet
  Clock issued_;
};

}  // namespace stepcast
