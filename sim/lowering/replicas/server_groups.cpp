#include "sim/lowering/replicas/server_groups.h"

#include <algorithm>
#include <utility>

#include "sim/program/channels.h"

namespace stepcast {
namespace {

/// The size of the partitions into which BytePS splits a tensor.
constexpr std::int64_t kPartBytes = 4'096'000;

/// Returns the DJB2 string hash of the decimal digits of `key`. 5381 and 33 are DJB2's standard
/// constants.
std::uint64_t djb2(std::uint64_t key) {
  std::uint64_t hash = 5381;
  for (const char digit : std::to_string(key)) hash = hash * 33 + static_cast<std::uint64_t>(digit);
  return hash;
}

std::vector<double> shares_of(const Program& program, const ParameterServers& servers) {
  if (!servers.hashed)
    return std::vector(static_cast<std::size_t>(servers.count),
                       1 / static_cast<double>(servers.count));
  std::vector<std::pair<std::string, Bytes>> tensors;
  for (const WeightTensor& tensor : program.weights)
    // Skip frozen weights, which have no gradients, and MoE experts, whose gradients are
    // all-reduced without the servers.
    if (tensor.gradients != kNone && !tensor.dealt_over)
      tensors.emplace_back(tensor.name, Bytes(tensor.shape.elements() *
                                              size_of(program.buffers[tensor.gradients].dtype)));
  return hashed_shares(tensors, servers.count);
}

}  // namespace

std::vector<double> hashed_shares(const std::vector<std::pair<std::string, Bytes>>& tensors,
                                  std::int64_t servers) {
  std::vector<std::pair<std::string, Bytes>> by_name = tensors;
  std::ranges::sort(by_name);
  std::vector<double> shares(static_cast<std::size_t>(servers));
  double all = 0;
  for (std::uint64_t tensor = 0; tensor < by_name.size(); ++tensor) {
    std::int64_t left = by_name[tensor].second.value();
    all += static_cast<double>(left);
    for (std::uint64_t part = 0; left > 0; ++part, left -= kPartBytes)
      shares[djb2((tensor << 16) + part) % shares.size()] +=
          static_cast<double>(std::min(left, kPartBytes));
  }
  for (double& share : shares) share /= all;
  return shares;
}

void place_servers(Job& job, const Plan& plan) {
  if (!plan.servers.are_used()) return;
  for (Group& group : job.groups) {
    const Program& program = job.programs[job.ranks[group.ranks.front()].program];
    const bool sums = plan.servers.waits ? group.channel == Channel::kData
                                         : row_of(program, group.channel).joins_sites;
    if (!sums) continue;
    if (plan.servers.count > 0) group.servers.apart = shares_of(program, plan.servers);
    group.servers.on_nodes = plan.servers.on_workers;
    group.servers.waits = plan.servers.waits;
  }
}

// The buffer `common` holds the servers' weights as this replica last pulled them:
//
//   before the first step:      common  = weights
//   after each optimizer step:  change  = weights - common
//                               change  = sum of all changes pushed since the last pull
//                               weights = common = common + change
//
// When the program is executed on real devices, the exchange is an all-reduce, as if all replicas
// pushed before any pulled. That is one valid order of an asynchronous run, and it is reproducible.
BlocksBetweenSites write_server_exchange(StageWriter& writer, SiteShare& share,
                                         const GroupChannels& groups) {
  const GroupChannel& sites = groups.find("sites");
  ProgramBuilder& program = writer.program();
  const BufferId common =
      program.resident("servers.common_weights", share.size(Dtype::kFp32), Dtype::kFp32,
                       BufferCategory::kOptimizerState, AtStart::kKept);
  const BlockId remember = writer.begin_block("remember weights");
  program.facts().blocks[remember].last = 1;
  writer.set_origin(Phase::kGradientSync);
  share.copy(SiteShare::kWeights, common);
  writer.end_block();

  const BlockId exchange = writer.begin_block("exchange with servers");
  writer.set_origin(Phase::kGradientSync);
  share.wait_for_weights();
  const BufferId change = writer.temporary("servers.change", share.elements(), Dtype::kFp32,
                                           BufferCategory::kCommunication);
  share.blend(1, SiteShare::kWeights, -1, common, change);
  exchange_buffers(writer, CollectiveKind::kAllReduce, sites.stream, sites.channel, change, change,
                   sites.reduced);
  share.blend(1, common, 1, change, common);
  share.copy(common, SiteShare::kWeights);
  writer.free(change);
  share.spread();
  writer.end_block();
  return {.before = {remember}, .after = {exchange}};
}

}  // namespace stepcast
