// The message size sweep of `stepcast collective`: predicts the time of one collective on one group
// of GPUs for a range of sizes.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "sim/base/answer/answer.h"
#include "sim/network/bench/concurrent_bench.h"
#include "tools/cli/collective_setup.h"

namespace stepcast::cli {

struct SweptSize {
  std::int64_t size = 0;
  /// The simulated collective, without its link loads (`links`). If several ECMP seeds were tried,
  /// this is the one with the median time.
  FlowPlan plan;
  Seconds low{}, high{};  ///< 90 % interval of the collective's time on this kind of machine
  double algbw_gb_s = 0, busbw_gb_s = 0;
};

/// The busiest link of one network tier (`place`) at the largest message size of a collective
/// benchmark. `busy` is its utilization, and `alike` the number of equally busy links in the tier.
struct SweptLink {
  std::string place, name;
  std::int64_t alike = 0;
  double busy = 0;
  std::vector<std::int64_t> first_gpus{};  ///< with --concurrent, of each group that uses the link
};

struct Sweep {
  std::vector<SweptSize> sizes{};
  std::vector<SweptLink> hot_links{};
  int route_draws = 1;
  /// Whether the times include the average slowdown from ECMP hash collisions.
  bool has_collisions = false;
};

Sweep run_sweep(const CollectiveSetup& setup);

/// A column in the layout of nccl-tests, which other programs parse.
struct NcclColumn {
  const char *key, *title;
  const char* unit;  ///< for the second line of the header, which ends before a null unit
  int width;
  int decimals = -1;  ///< -1 for integers and names
};

/// Returns the two lines of the header, and a line for each of `rows`. A null figure is shown as
/// "-".
std::string nccl_table(const std::vector<Figures>& rows, const std::vector<NcclColumn>& columns);

/// Returns the answer that has `figures` with the list "results", and whose text is the comment
/// `heading` followed by `body`. The body must state the notes of `figures`.
Answer collective_answer(Figures figures, const std::string& heading, const std::string& body);

/// These return the parts that the answers with and without --concurrent have in common.
/// `has_collisions` is as in Sweep, and `groups` follows the name of the collective.
Figures sweep_setup_figures(const CollectiveSetup& setup, bool has_collisions);
Figures swept_link_figures(const SweptLink& link);
std::string sweep_heading(const CollectiveSetup& setup, const std::string& groups = "");

/// Returns the answer of --concurrent, whose argument is `split`.
Answer concurrent_answer(const CollectiveSetup& setup, const std::string& split);

/// The outcomes at message fidelity, indexed by ECMP seed, message size and group.
using MessageSweep = std::vector<std::map<std::int64_t, std::vector<ConcurrentBench::Outcome>>>;
/// Simulates all sizes in SimGrid, and shows the progress. Returns no seeds at the default
/// fidelity. Throws Error(kUnsupported) before it starts if there are too many chunks.
MessageSweep run_message_sweep(const CollectiveSetup& setup, const RankSplit& split = {});

}  // namespace stepcast::cli
