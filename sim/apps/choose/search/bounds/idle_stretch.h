// Lower bound on the time of a range of ops (a stretch): its critical path on an idle machine. It
// assumes no contention, no kernel slowdown, no launch delay, and that all external dependencies
// are met. The engine has the same dependencies and equal or longer durations, so it is never
// faster from the first kernel of a stretch to its end. Consecutive stretches don't overlap on the
// compute stream, so the sum of their times is a lower bound too.
//
// The ops are in topological order, so one sweep finds the critical path:
//
//   end(op) = max(end of the previous op on its stream, ends of the ops it waits for) + duration
//
// The compute stream starts at 0. Other streams and external events start at minus infinity, so a
// transfer that depends on no kernel of the stretch, such as a prefetch, delays nothing.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "sim/engine/op_costs.h"
#include "sim/program/program.h"

namespace stepcast {

/// A collective and the communicator that it runs on. Its time depends on the placement of the
/// ranks.
struct ChannelTransfer {
  Channel channel{};
  TransferKey what;
  bool operator==(const ChannelTransfer&) const = default;
};

class IdleStretch {
 public:
  IdleStretch() = default;
  /// Builds the dependency graph of the ops [`begin`, `end`) of `block`. Op `begin` must be a
  /// kernel. The timed interval ends when op `end` can start. If `is_last` is true or op `end` does
  /// not exist, it ends with the last kernel instead.
  ///
  /// numbers[i] is the index of op i in the array passed to set_kernel_times(). Collectives that
  /// are not yet in `transfers` are appended to it, and the `transfer_seconds` arguments below use
  /// the same indices.
  IdleStretch(const Block& block, std::size_t begin, std::size_t end, bool is_last,
              std::span<const std::uint32_t> numbers, std::vector<ChannelTransfer>& transfers);

  /// Sets the kernels' durations, which are initially 0. Op i takes seconds[numbers[i]], where
  /// `numbers` was passed to the constructor. Call this function only once.
  void set_kernel_times(std::span<const double> seconds);

  /// Returns the seconds until the compute stream finishes these ops, assuming no network
  /// contention. `transfer_seconds[i]` is the duration of the constructor's `transfers[i]`.
  double compute_time(std::span<const double> transfer_seconds) const;
  /// Returns the seconds until all streams finish these ops without contention.
  double time_of_all(std::span<const double> transfer_seconds) const;
  /// Returns the seconds for which `stream` is busy.
  double busy(Stream stream, std::span<const double> transfer_seconds) const;

 private:
  struct IdleOp {
    std::uint8_t stream = 0;
    double kernel = 0;
    std::uint32_t transfer = kNone;
    std::uint32_t signal = kNone;  ///< index in events_ of the event that the op records
    std::uint32_t first_wait = 0, end_wait = 0;
    /// Consecutive kernels are merged into one IdleOp. Their entries in numbers_ run from the
    /// previous op's end_number up to this index.
    std::uint32_t end_number = 0;
  };
  struct Ends {
    double compute = 0, all = 0;
  };

  void add(const Op& op, std::vector<ChannelTransfer>& transfers);
  std::uint32_t place_of(EventId event);
  Ends walk(std::span<const double> transfer_seconds) const;

  std::vector<IdleOp> ops_;
  std::vector<std::uint32_t> waits_, numbers_;
  std::vector<EventId> events_;
};

}  // namespace stepcast
