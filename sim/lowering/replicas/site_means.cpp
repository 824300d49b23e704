// Periodic averaging across k sites (groups of replicas). Local SGD averages the weights. DiLoCo
// treats the mean weight change as the gradient of an outer optimizer with Nesterov momentum
// [Douillard et al. 2023, algorithm 1]:
//
//   at the start of a period:  common   = weights
//   after its last step:       change   = all-reduce of (common - weights) over the sites
//                              velocity = momentum * velocity + change / k
//                              weights  = common - rate * (change / k + momentum * velocity)
//
// Streaming DiLoCo [Douillard et al. 2025, algorithm 2] splits the weights into fragments. Each is
// exchanged in a different step of the period, and updates its `common` after the exchange.
//
// With a delay of d steps, training continues, and 1/d of the change is all-reduced during each of
// these steps. The outer step then updates `common`, and each site merges it as in that algorithm:
// weights = (weights + common) / 2.
#include <algorithm>
#include <string>
#include <utility>

#include "sim/lowering/replicas/between_sites.h"

namespace stepcast {
namespace {

using enum BufferCategory;

class SiteMeans {
 public:
  SiteMeans(StageWriter& writer, const Step& step, SiteShare& share, const GroupChannels& groups,
            std::int64_t fragment)
      : writer_(writer),
        step_(step),
        rule_(step.plan.between_sites),
        share_(share),
        fragment_(fragment),
        sites_(groups.find("sites")),
        wire_dtype_(dtype_of(rule_.wire)) {}

  BlocksBetweenSites write() && {
    if (rule_.exchange == BetweenSites::Exchange::kWeights)
      return {.after = {write_mean(begin_exchange())}};
    common_ = resident("sites.common_weights");
    if (rule_.momentum > 0) velocity_ = resident("sites.velocity");
    const BlockId remember = begin("remember weights", 1);
    if (rule_.fragments > 1 || rule_.delay > 0) {
      Block& first = block_of(remember);
      first.period = first.last = 1;
      first.turn = 0;
    }
    share_.copy(SiteShare::kWeights, common_);
    writer_.end_block();
    if (rule_.delay > 0) return write_delayed(remember);
    return {.before = {remember}, .after = {write_outer_step()}};
  }

  BlockId write_first_steps(const std::vector<EventId>& summed) && {
    const BlockId block = writer_.begin_block("gradients between sites", summed);
    block_of(block).last = static_cast<std::uint32_t>(rule_.from_step - 1);
    writer_.set_origin(Phase::kGradientSync);
    return write_mean(block);
  }

 private:
  Block& block_of(BlockId id) { return writer_.program().facts().blocks[id]; }
  BufferId resident(std::string name, Dtype dtype = Dtype::kFp32) {
    if (rule_.fragments > 1) name += std::to_string(fragment_);
    return writer_.program().resident(std::move(name), share_.size(dtype), dtype, kOptimizerState,
                                      AtStart::kKept);
  }
  BufferId temporary(const char* name, Dtype dtype) {
    return writer_.temporary(name, share_.elements(), dtype, kCommunication);
  }

  /// Begins an op sequence (block) that runs once per averaging period, in the period's training
  /// step `number` (counted from 1). If `number` exceeds the period's length, the count continues
  /// into the following period.
  BlockId begin(const char* name, std::int64_t number) {
    const BlockId id = writer_.begin_block(name);
    Block& block = block_of(id);
    block.first =
        static_cast<std::uint32_t>(std::max(number > rule_.period ? number : 1, rule_.from_step));
    block.period = static_cast<std::uint32_t>(rule_.period);
    block.turn = static_cast<std::uint32_t>(number % rule_.period);
    writer_.set_origin(Phase::kGradientSync);
    return id;
  }
  std::int64_t exchange_step() const { return rule_.period * (fragment_ + 1) / rule_.fragments; }
  BlockId begin_exchange(std::int64_t steps_later = 0) {
    const BlockId id = begin(steps_later == 0 ? "exchange between sites" : "merge with other sites",
                             exchange_step() + steps_later);
    share_.wait_for_weights();
    return id;
  }

  void start_sum(const View& view) {
    writer_.collective(sites_.all_reduce({view}, view.layout.elements(), wire_dtype_),
                       sites_.reduced);
  }
  /// All-reduces `buffer` across the sites. It is cast to `wire_dtype_` for the transfer.
  void reduce(BufferId buffer) {
    const bool casts = wire_dtype_ != Dtype::kFp32;
    const BufferId wire = casts ? temporary("sites.wire", wire_dtype_) : buffer;
    if (casts) share_.copy(buffer, wire);
    start_sum(writer_.program().whole(wire));
    writer_.join(sites_.reduced);
    if (!casts) return;
    share_.copy(wire, buffer);
    writer_.free(wire);
  }

  BlockId write_mean(BlockId block) {
    const BufferId sum = temporary("sites.sum", Dtype::kFp32);
    share_.copy(SiteShare::kWeights, sum);
    reduce(sum);
    share_.blend(1 / static_cast<double>(step_.plan.sites), sum, 0, sum, SiteShare::kWeights);
    writer_.free(sum);
    share_.spread();
    writer_.end_block();
    return block;
  }

  /// Emits one step of DiLoCo's outer optimizer. `common_` holds the weights before the step, and
  /// `change` holds the sum of all sites' weight deltas. Writes the new weights to `result`, which
  /// may be `common_`.
  void step_along(BufferId change, BufferId result) {
    const double part = 1 / static_cast<double>(step_.plan.sites), rate = rule_.learning_rate;
    const bool moves = velocity_ != kNone;
    if (moves) share_.blend(rule_.momentum, velocity_, part, change, velocity_);
    if (moves && rule_.optimizer == BetweenSites::Optimizer::kSgd)
      return share_.blend(1, common_, -rate, velocity_, result);
    share_.blend(1, common_, -rate * part, change, result);
    if (moves) share_.blend(1, result, -rate * rule_.momentum, velocity_, result);
  }

  BlockId write_outer_step() {
    const BlockId block = begin_exchange();
    const BufferId change = temporary("sites.change", Dtype::kFp32);
    share_.blend(1, common_, -1, SiteShare::kWeights, change);
    reduce(change);
    step_along(change, SiteShare::kWeights);
    writer_.free(change);
    if (rule_.fragments > 1) share_.copy(SiteShare::kWeights, common_);
    share_.spread();
    writer_.end_block();
    return block;
  }

  BlocksBetweenSites write_delayed(BlockId remember) {
    const BufferId travelling = resident("sites.travelling", wire_dtype_);
    BlocksBetweenSites blocks{.before = {remember}};
    for (std::int64_t i = 0; i < rule_.delay; ++i) {
      const std::int64_t first = share_.elements() * i / rule_.delay;
      const std::int64_t count = share_.elements() * (i + 1) / rule_.delay - first;
      if (count == 0) continue;
      blocks.before.push_back(begin("sum between sites", exchange_step() + i + 1));
      start_sum({.buffer = travelling, .layout = Layout::dense(1, count, first)});
      writer_.end_block();
    }
    // One training step may finish an exchange and start the next. Both use the buffer
    // `travelling`, so merge the received sum before overwriting it with the new weight delta.
    blocks.after = {write_merge(travelling), write_departure(travelling)};
    return blocks;
  }

  BlockId write_merge(BufferId travelling) {
    const BlockId block = begin_exchange(rule_.delay);
    writer_.join(sites_.reduced);
    const bool casts = wire_dtype_ != Dtype::kFp32;
    const BufferId change = casts ? temporary("sites.sum", Dtype::kFp32) : travelling;
    if (casts) share_.copy(travelling, change);
    step_along(change, common_);
    if (casts) writer_.free(change);
    share_.blend(0.5, SiteShare::kWeights, 0.5, common_, SiteShare::kWeights);
    share_.spread();
    writer_.end_block();
    return block;
  }

  BlockId write_departure(BufferId travelling) {
    const BlockId block = begin_exchange();
    const bool casts = wire_dtype_ != Dtype::kFp32;
    const BufferId change = casts ? temporary("sites.change", Dtype::kFp32) : travelling;
    share_.blend(1, common_, -1, SiteShare::kWeights, change);
    if (casts) {
      share_.copy(change, travelling);
      writer_.free(change);
    }
    writer_.end_block();
    return block;
  }

  StageWriter& writer_;
  const Step& step_;
  const BetweenSites& rule_;
  SiteShare& share_;
  std::int64_t fragment_;
  const GroupChannel& sites_;
  Dtype wire_dtype_;
  BufferId common_ = kNone, velocity_ = kNone;
};

}  // namespace

BlocksBetweenSites write_site_means(StageWriter& writer, const Step& step, SiteShare& share,
                                    const GroupChannels& groups, std::int64_t fragment) {
  return SiteMeans(writer, step, share, groups, fragment).write();
}

BlockId write_mean_of_gradients(StageWriter& writer, const Step& step, SiteShare& gradients,
                                const GroupChannels& groups, const std::vector<EventId>& summed) {
  return SiteMeans(writer, step, gradients, groups, 0).write_first_steps(summed);
}

}  // namespace stepcast
