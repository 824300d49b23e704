// Watches an executor: when each op of a step began and ended on its stream, and, when asked, on
// which memory it worked, so that it can be timed again by itself.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "kernels/runtime/live/executor.h"
#include "kernels/runtime/ranks/rank_context.h"
#include "sim/program/job.h"

namespace stepcast {

/// An op that takes time: not an allocation, nor a wait of the host.
struct TimedOp {
  std::uint32_t call = 0, op = 0;
  double begin = 0, end = 0;  ///< wall_seconds() of its stream
};

/// An op of the compute stream of an asynchronous device, on the clock of wall_seconds().
struct IssuedOp {
  double issued = 0;  ///< when the host had issued it
  double end = 0;     ///< when the device had finished it
};

/// Returns an upper bound of the time for which a device waited for its host in a step from `begin`
/// to `end`: the time in which its compute stream had finished all issued `ops`.
double seconds_waiting_for_host(std::span<const IssuedOp> ops, double begin, double end);

/// A kernel of the last recorded step. Refers to the program. Operands that hold indices are
/// copies, since the step reuses their memory and the kernel would address whatever lies there
/// later.
struct RecordedLaunch {
  const Kernel* kernel = nullptr;
  const KernelArguments* arguments = nullptr;
  std::vector<LiveOperand> operands;
  std::int64_t index = 0;
};

/// A part of a collective of the last recorded step.
struct RecordedCollective {
  const Collective* op = nullptr;
  std::span<const std::byte> from;
  std::span<std::byte> to;
};

class StepRecorder final : public OpObserver {
 public:
  /// All outlive it. Every op is a sign of life of the rank.
  StepRecorder(const Job& job, RankContext& context, LiveDevice& device);

  /// Forgets the ops of the step before.
  void begin_step(std::int64_t step);
  /// From the next step on, until called again. Times are recorded at first, memory is not.
  void record_memory(bool on) { record_memory_ = on; }
  void record_times(bool on) { record_times_ = on; }

  /// While what was recorded is timed again.
  void show_life() const { context_.begin_operation("timing kernels by themselves"); }

  /// When the step, or its issue, has ended: one that has not begun or ended has a time of 0.
  std::vector<TimedOp> ops() const;
  /// Returns the ops of the compute stream, when the step has ended.
  std::vector<IssuedOp> compute_ops() const;
  /// Bytes that the rank sent in the step, by Channel.
  const std::vector<double>& sent() const { return sent_; }
  const std::vector<RecordedLaunch>& launches() const { return launches_; }
  const std::vector<RecordedCollective>& collectives() const { return collectives_; }

  void prepares(std::string_view weights) override;
  void begins(std::uint32_t call, std::uint32_t op) override;
  void ended(std::uint32_t call, std::uint32_t op) override;
  void computes(const Launch& launch) override;
  void communicates(const Collective& op, std::span<const std::byte> from,
                    std::span<std::byte> to) override;
  void waits() override;

 private:
  /// Stamps of an op.
  struct Stamped {
    std::uint32_t call = 0, op = 0;
    Stamp begin = 0;
    std::optional<Stamp> end = {};
    double issued = 0;  ///< wall_seconds(), on an asynchronous device
  };
  Stream stream_of(std::uint32_t call, std::uint32_t op) const;
  /// Points the operand at a copy of its present contents.
  void keep_copy(LiveOperand& indices);

  const Program& program_;
  RankContext& context_;
  std::vector<std::vector<std::string>> names_;  ///< by block, then op; empty: takes no time
  std::vector<std::vector<double>> bytes_;       ///< likewise: what the op sends
  std::vector<double> sent_;
  LiveDevice& device_;
  std::int64_t step_ = 0;
  std::vector<Stamped> ops_;
  bool record_times_ = true, record_memory_ = false;
  std::vector<RecordedLaunch> launches_;
  std::vector<DeviceBlock> index_copies_;
  std::vector<RecordedCollective> collectives_;
};

}  // namespace stepcast
