#include "kernels/runtime/training/disagreement.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <string>

#include "kernels/launch/element_type.h"

namespace stepcast {
namespace {

/// Returns the program's weight buffers, each keyed by the name of the first tensor in it.
std::map<std::string, BufferId> buffers_of_weights(const Program& program) {
  std::map<std::string, BufferId> buffers;
  std::set<BufferId> seen;
  for (const WeightTensor& tensor : program.weights)
    if (seen.insert(tensor.parameters).second) buffers[tensor.name] = tensor.parameters;
  return buffers;
}

/// Returns the weight buffers of `rank` that also exist on the corresponding rank of every other
/// site (group of replicas). Task-specific heads are thus omitted when the sites' weights are
/// compared. `places` is the number of ranks per site.
std::map<std::string, BufferId> common_buffers(const Job& job, std::size_t rank,
                                               std::size_t places) {
  auto common = buffers_of_weights(job.programs[job.ranks[rank].program]);
  for (std::size_t other = rank % places; other < job.ranks.size(); other += places) {
    const auto there = buffers_of_weights(job.programs[job.ranks[other].program]);
    std::erase_if(common, [&](const auto& buffer) { return !there.contains(buffer.first); });
  }
  return common;
}

void read_widened(const Executor& executor, BufferId buffer, Dtype dtype, std::span<double> to) {
  const std::vector<std::byte> bytes = executor.read(buffer);
  with_element_type(dtype, [&]<typename T>() {
    const auto* const numbers = reinterpret_cast<const T*>(bytes.data());
    for (std::size_t i = 0; i < to.size(); ++i) to[i] = widened(numbers[i]);
  });
}

}  // namespace

// Computes the mean over the sites with all-reduces over all ranks, because sites that synchronize
// by gossip have no common process group. There is one round for each rank index within a site
// (`place`). The ranks with that index contribute their weights, and all others contribute zeros.
double disagreement(const RankAtWork& work, std::int64_t sites) {
  const auto reduce = [&](std::span<double> numbers, ReduceOp how) {
    const auto bytes = std::as_writable_bytes(numbers);
    work.rank.world->run(CollectiveKind::kAllReduce, bytes, bytes, Element::kFp64, how);
  };
  const std::size_t places = work.job.ranks.size() / static_cast<std::size_t>(sites);
  double largest = 0;
  for (std::size_t place = 0; place < places; ++place) {
    const auto rank = static_cast<std::size_t>(work.context.rank());
    const std::size_t holder = rank - rank % places + place;
    const Program& program = work.job.programs[work.job.ranks[holder].program];
    const bool is_here = holder == rank;
    for (const auto& [name, id] : common_buffers(work.job, holder, places)) {
      work.context.begin_operation("comparing the weights of sites");
      const Buffer& buffer = program.buffers[id];
      std::vector<double> own(
          static_cast<std::size_t>(buffer.size.value() / size_of(buffer.dtype)));
      if (is_here) read_widened(work.executor, id, buffer.dtype, own);
      std::vector<double> sum = own;
      reduce(sum, ReduceOp::kSum);
      for (std::size_t i = 0; is_here && i < own.size(); ++i)
        largest = std::max(largest, std::abs(own[i] - sum[i] / static_cast<double>(sites)));
    }
  }
  reduce({&largest, 1}, ReduceOp::kMax);
  return largest;
}

}  // namespace stepcast
