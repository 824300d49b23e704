#include "sim/apps/choose/search/bounds/idle_pipeline.h"

#include <algorithm>
#include <limits>

#include "sim/base/error.h"

namespace stepcast {
namespace {

constexpr double kNotSent = std::numeric_limits<double>::infinity();
constexpr std::uint32_t kNoPart = 0xffffffffu;

class IdlePipeline {
 public:
  IdlePipeline(const Schedule& schedule, StagePosition at, const PipelineTimes& times)
      : at_(at), times_(times), parts_(at.stages * at.chunks), stages_(at.stages) {
    for (std::uint32_t number = 0; number < parts_.size(); ++number) {
      const PartPlace place = schedule.place(number, at.stages);
      parts_[number].stage = place.stage;
      stages_[place.stage].parts.resize(at.chunks);
      stages_[place.stage].parts[place.chunk] = number;
    }
    for (std::uint32_t number = 0; number + 1 < parts_.size(); ++number) {
      const std::uint32_t from = parts_[number].stage, to = parts_[number + 1].stage;
      if (from == to) continue;
      const bool is_next = to == (from + 1) % at.stages;
      parts_[number].sends[0] = is_next ? times.to_next[from] : times.to_previous[from];
      parts_[number + 1].sends[1] = is_next ? times.to_previous[to] : times.to_next[to];
      parts_[number].arrives_at[0] = number + 1;
      parts_[number + 1].arrives_at[1] = number;
      parts_[number + 1].receives[0] = parts_[number].receives[1] = true;
    }
    for (std::vector<double>& arrivals : arrivals_)
      arrivals.assign(parts_.size() * at.microbatches, kNotSent);
    for (at_.stage = 0; at_.stage < at.stages; ++at_.stage)
      stages_[at_.stage].actions = schedule.actions(at_);
  }

  std::vector<StageEnd> run() {
    for (bool goes_on = true; goes_on;) {
      goes_on = false;
      for (Stage& stage : stages_) goes_on |= advance(stage);
    }
    std::vector<StageEnd> ends;
    for (const Stage& stage : stages_) {
      STEPCAST_CHECK(stage.next == stage.actions.size(), "stages wait for each other for ever");
      ends.push_back({.passes = std::max(stage.free, stage.sent), .cpu = stage.cpu});
    }
    return ends;
  }

 private:
  /// A virtual stage. Index 0 of each array is for the forward pass, which sends to the next
  /// virtual stage, and index 1 for the backward pass, which sends to the previous one.
  struct Part {
    std::uint32_t stage = 0;
    std::array<double, 2> sends{};  ///< seconds to send the pass's output
    std::array<std::uint32_t, 2> arrives_at{kNoPart, kNoPart};
    std::array<bool, 2> receives{};
  };
  struct Stage {
    std::vector<std::uint32_t> parts;  ///< index in parts_ of each of this stage's virtual stages
    std::vector<Action> actions;
    /// Indices into `actions`: `next` is the next pass to run, and `first_of_round` is the first
    /// pass whose output has not been sent yet.
    std::size_t next = 0, first_of_round = 0;
    double free = 0;  ///< the time at which the latest pass ends
    double sent = 0;  ///< the time at which all blocking sends have completed
    double cpu = 0;   ///< the time at which the CPU has launched all passes so far
  };

  void run(Stage& stage, std::uint32_t part, std::size_t pass) const {
    stage.cpu += times_.issue[part][pass];
    stage.free = std::max(stage.free + times_.passes[part][pass], stage.cpu);
    stage.cpu += times_.issue_behind[part][pass];
  }

  double& arrival(std::size_t pass, std::uint32_t part, std::uint32_t microbatch) {
    return arrivals_[pass][std::size_t{part} * at_.microbatches + microbatch];
  }

  /// Runs the stage's passes in order, and stops at the first pass whose input has not been sent
  /// yet. Returns whether any pass ran.
  bool advance(Stage& stage) {
    const std::size_t before = stage.next;
    for (; stage.next < stage.actions.size(); ++stage.next) {
      const Action& action = stage.actions[stage.next];
      const std::uint32_t number = stage.parts[action.chunk];
      const auto pass = static_cast<std::size_t>(action.pass);
      if (action.pass == Pass::kWeights) {
        // A weight-gradient pass neither receives nor produces a message. Call send() anyway,
        // because the schedule may have deferred the sends of the preceding passes until after this
        // pass.
        run(stage, number, pass);
        send(stage);
        continue;
      }
      if (parts_[number].receives[pass]) {
        const double arrived = arrival(pass, number, action.microbatch);
        if (arrived == kNotSent) break;
        stage.free = std::max(stage.free, arrived);
        if (times_.host_waits) stage.cpu = std::max(stage.cpu, arrived);
      }
      if (stage.first_of_round == stage.next) {
        stage.free = std::max(stage.free, stage.sent);
        if (times_.host_waits) stage.cpu = std::max(stage.cpu, stage.sent);
      }
      run(stage, number, pass);
      if (!action.one_with_next && (!times_.awaits_sends || !action.exchanges_with_next))
        send(stage);
    }
    return stage.next > before;
  }

  /// Sends the outputs of all passes that `stage` has run since its previous send. The messages
  /// start together, when the last of these passes ends.
  void send(Stage& stage) {
    int messages = 0;
    for (; stage.first_of_round <= stage.next; ++stage.first_of_round) {
      const Action& action = stage.actions[stage.first_of_round];
      if (action.pass == Pass::kWeights) continue;
      const auto pass = static_cast<std::size_t>(action.pass);
      const Part& part = parts_[stage.parts[action.chunk]];
      if (part.arrives_at[pass] == kNoPart) continue;
      const double arrives = stage.free + part.sends[pass];
      arrival(pass, part.arrives_at[pass], action.microbatch) = arrives;
      if (times_.awaits_sends) stage.sent = std::max(stage.sent, arrives);
      ++messages;
    }
    if (times_.awaits_sends && messages == 2) {
      const auto id = static_cast<std::size_t>(&stage - stages_.data());
      stage.sent = std::max(stage.sent, stage.free + times_.to_both[id]);
    }
  }

  StagePosition at_;
  const PipelineTimes& times_;
  std::vector<Part> parts_;
  std::vector<Stage> stages_;
  /// Arrival times of activations [0] and gradients [1], by virtual stage and microbatch.
  std::array<std::vector<double>, 2> arrivals_;
};

}  // namespace

std::vector<StageEnd> ends_of_stages(const Schedule& schedule, StagePosition at,
                                     const PipelineTimes& times) {
  return IdlePipeline(schedule, at, times).run();
}

}  // namespace stepcast
