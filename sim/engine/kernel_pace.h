// How fast kernels run while transfers of their rank move bytes. A transfer takes some of the GPU
// from its start (its last participant is there) to its end; a kernel beside it runs at a fraction
// of its rate for exactly that long:
//
//   end of a kernel = the t with  integral from begin to t of  product of rates_beside(transfers
//                     that move bytes at that moment)  =  time of the kernel alone
//
// Several transfers multiply: each takes its share of what the others have left. What a transfer
// takes while it waits for its partners is left out.
#pragma once

#include <algorithm>
#include <vector>

#include "sim/cost/cost_model.h"
#include "sim/engine/meetings.h"
#include "sim/engine/overlap.h"

namespace stepcast {

/// Fractions of a kernel's rate.
struct KernelRates {
  struct Beside {
    double collective = 1, p2p = 1;
    double at(const ChannelRow& channel) const {
      if (channel.joins_sites) return 1;
      return channel.kind == ChannelKind::kGroup ? collective : p2p;
    }
  };
  Beside products;      ///< matrix products and attention
  Beside memory_bound;  ///< all other kernels

  explicit KernelRates(const CostModel& costs);
  /// Whose transfers slow any kernel of the program down.
  ChannelSet slowing_channels(const Program& program) const;
};

/// The transfers that a rank class has posted and that may run beside its kernels.
class TransfersBeside {
 public:
  /// Keeps a reference.
  explicit TransfersBeside(const Meetings& meetings) : meetings_(meetings) {}

  /// `channel` is one of KernelRates::slowing_channels().
  void add(Meetings::MeetingId meeting, const ChannelRow& channel) {
    posted_.push_back({meeting, channel.kind == ChannelKind::kGroup});
  }
  /// Drops what has ended by `time`: no kernel that begins earlier will be asked for.
  void forget_before(double time);

  /// Times consecutive kernels beside the transfers as they are known now. A transfer whose end is
  /// not known yet is taken to last, and one whose start is not known does not count.
  class Pace {
   public:
    /// Keeps references to both.
    Pace(const TransfersBeside& transfers, const KernelRates& rates)
        : transfers_(transfers), rates_(rates) {}

    /// Returns the end of a kernel that takes `work` seconds alone. It must not begin before the
    /// previous one ends.
    double end_of(double begin, double work, bool memory_bound) {
      for (double from = begin;; from = until_) {
        if (from >= until_) find_rates(from);
        const double rate = memory_bound ? memory_bound_ : products_;
        const double end = from + work / rate;
        if (end <= until_) return end;
        work = std::max(0.0, work - (until_ - from) * rate);
      }
    }

    /// Must be called after a transfer has been added.
    void forget_rates() { until_ = 0; }

   private:
    void find_rates(double time);

    const TransfersBeside& transfers_;
    const KernelRates& rates_;
    double products_ = 1, memory_bound_ = 1;  // the fractions of the kernels' rates
    double until_ = 0;                        // the time at which the fractions change
  };

 private:
  struct Posted {
    Meetings::MeetingId meeting = 0;
    bool is_collective = false;
  };
  const Meetings& meetings_;
  std::vector<Posted> posted_;
};

}  // namespace stepcast
