// A program's ops, prepared for time attribution: ops that take no time and impose no order are
// dropped, and everything known before the run is precomputed. Built once for all calls and all
// rank classes with the same program and timing.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/engine/compile.h"

namespace stepcast {

struct AccountOp {
  enum class Kind : std::uint8_t {
    kIssue,        ///< occupies or blocks the CPU
    kOrder,        ///< takes no time, and waits or signals
    kPlainKernel,  ///< on the compute stream; neither waits nor signals
    kKernel,       ///< any other kernel that depends on this rank alone
    kPacedKernel,  ///< a kernel that transfers may slow down
    kHostCopy,
    kOwnTransfer,  ///< in a channel with no other rank class
    kMeeting,      ///< a transfer that synchronizes with other rank classes
  };
  double issue = 0;             ///< CPU seconds
  double duration = 0;          ///< of kernels, copies and own transfers
  double unmeasured_sigma = 0;  ///< see OpCost
  std::uint32_t position = 0;   ///< in the block
  std::uint32_t first_wait = 0, num_waits = 0;
  std::uint32_t signal = kNone;     ///< see BlockIndex
  std::uint32_t ordinal = 0;        ///< index among the block's kMeeting ops
  std::uint32_t plain_kernels = 0;  ///< number of consecutive plain kernels from this op on
  Kind kind{};
  Stream stream{};
  Channel channel{};
  KernelKind kernel{};
  bool host_waits = false;  ///< the CPU waits for `stream` after this op
};

/// Returns the ops of each block, indexed by block.
std::vector<std::vector<AccountOp>> account_ops(const Program& program, const ProgramIndex& index,
                                                const ProgramCosts& costs, const RankTiming& timing,
                                                const Overlap& overlap);

}  // namespace stepcast
