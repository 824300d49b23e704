#include "sim/engine/job_run.h"

#include <algorithm>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "sim/base/error.h"
#include "sim/engine/attribute.h"
#include "sim/engine/channel_plans.h"
#include "sim/engine/link_use.h"
#include "sim/engine/meetings.h"
#include "sim/engine/message/job_messages.h"
#include "sim/engine/message/job_traffic.h"
#include "sim/engine/private_channels.h"
#include "sim/engine/processors.h"
#include "sim/engine/rank_walk.h"

namespace stepcast {
namespace {

class JobRun {
 public:
  /// `shortened` is null for the whole step.
  JobRun(const PreparedJob& prepared, const JobCosts& costs, const EngineChoices& choices,
         const ShortenedJob* shortened = nullptr)
      : prepared_(prepared),
        shortened_(shortened),
        folded_(prepared.folded),
        with_account_(choices.with_account && (prepared.options.attribute ||
                                               prepared.options.spans || prepared.options.traffic)),
        macros_(choices.compile.macros),
        solver_(prepared.options.fidelity == Fidelity::kMessage ? simgrid_message_solver()
                : choices.solver                                ? *choices.solver
                                                                : simgrid_solver()),
        costs_(costs),
        plans_(folded_, prepared.job, costs, prepared.ops.transfers(), choices.hash),
        meetings_(folded_, plans_, solver_,
                  [this](const ChannelClass& channel, Meetings::MeetingId) { wake(channel); }),
        capacities_(plans_.capacities(prepared.fabric)),
        joint_(ranks().count()) {
    if (prepared.options.traffic) require_listable_traffic(prepared, plans_);
    if (prepared.options.fidelity == Fidelity::kMessage) carry_chunk_by_chunk();
    share_processors();
    for (std::uint32_t model = 0; model < costs.models().size(); ++model) cost_with(model);
    find_overlaps();
    meetings_.allocate(count_meetings());
    if (choices.joint_maps && !with_account_) find_joint_groups();
    if (choices.closed_forms && macros_ && choices.compile.lanes == Lanes::kJoined && !messages_ &&
        joint_inputs_.empty() && prepared.options.processor.empty())
      private_channels_.emplace(prepared, plans_, capacities_);
    solver_.reset(capacities_);
    compile_ranks(choices.compile);
  }

  /// Returns nothing if the shortened step is not steady.
  std::optional<Simulation> run() {
    for (std::uint32_t rank_class = 0; rank_class < walks_.size(); ++rank_class)
      ready_.push_back(rank_class);
    advance_ready();
    solver_.run();
    const bool is_done = std::ranges::all_of(walks_, &RankWalk::done);
    // A joint map holds up its whole lane, which the run without joint maps may not do.
    if (!joint_inputs_.empty() && !is_done) throw PostedTooLate{};
    if (shortened_ && !is_done) return std::nullopt;
    check_all_done();
    double end = 0;
    std::vector<RoundTimes> rounds;
    for (std::uint32_t id = 0; id < walks_.size(); ++id) {
      end = std::max(end, walks_[id].end() - late_start(id));
      if (shortened_) rounds.push_back(walks_[id].round_times());
    }
    const std::optional<double> omitted =
        shortened_ ? omitted_time(rounds, cut_of(0).rounds, end) : 0;
    return omitted.transform([&](double time) { return report(end + time, time); });
  }

 private:
  const Classes& ranks() const { return folded_.quotient().ranks; }
  std::uint32_t program_of(std::uint32_t rank_class) const {
    return prepared_.job.ranks[ranks().representative[rank_class]].program;
  }
  const Program& program(std::uint32_t id) const { return prepared_.job.programs[id]; }
  const ProgramIndex& calls_of(std::uint32_t program) const {
    return (shortened_ ? shortened_->programs : prepared_.programs)[program];
  }
  RoundCut cut_of(std::uint32_t program) const {
    return shortened_ ? shortened_->cuts[program] : RoundCut{};
  }
  ProgramCosts costs_of(std::uint32_t program) const {
    return {op_costs_[costs_.model_of(program)].distinct, prepared_.ops.of_program(program)};
  }

  /// Returns the number of transfers of each channel class. It is 0 if no rank class posts them.
  std::vector<std::uint32_t> count_meetings() const {
    std::vector<std::uint32_t> counts;
    for (const ChannelClass& channel : folded_.classes()) {
      std::uint32_t& count = counts.emplace_back();
      for (const auto& [rank_class, port] : channel.participants)
        if (const std::uint32_t of = program_of(rank_class);
            !channel.is_local() || contains(overlaps_[of].channels, port))
          count = std::max(count, calls_of(of).uses(port));
    }
    return counts;
  }

  /// A model is asked for the kernels of its own programs only: it may not know the others.
  void cost_with(std::uint32_t model) {
    std::vector<bool> wanted;
    if (costs_.models().size() > 1) {
      wanted.resize(prepared_.ops.distinct().size());
      for (std::uint32_t id = 0; id < prepared_.job.programs.size(); ++id)
        if (costs_.model_of(id) == model)
          for (const auto& block : prepared_.ops.of_program(id))
            for (const std::uint32_t op : block) wanted[op] = true;
    }
    op_costs_.push_back(cost_ops(prepared_.ops, *costs_.models()[model], wanted));
    rates_.emplace_back(*costs_.models()[model]);
  }

  /// Over the links themselves: nothing is folded.
  void carry_chunk_by_chunk() {
    capacities_ = messages_.emplace(prepared_, costs_, plans_).capacities();
    meetings_.set_carrier(std::bind_front(&JobMessages::carry, &*messages_));
  }

  void share_processors() {
    processors_.emplace(prepared_.options.processor, capacities_.size(), solver_);
    const std::vector<double> more = processors_->capacities();
    capacities_.insert(capacities_.end(), more.begin(), more.end());
  }

  void find_overlaps() {
    for (std::uint32_t id = 0; id < prepared_.job.programs.size(); ++id) {
      const ChannelSet slowing = rates_[costs_.model_of(id)].slowing_channels(program(id));
      const bool shares = shares_processor(id);
      if (shares && slowing != kNoChannels)
        throw Error(ErrorKind::kUnsupported,
                    "ranks that share a CPU core or a GPU are supported only if communication does "
                    "not slow kernels down; the stack's collective_sms and p2p_sms must be 0");
      overlaps_.push_back(shares ? mark_all_kernels(program(id))
                                 : find_overlap(program(id), slowing & used_channels(id)));
      if (slowing != kNoChannels) meetings_.require_order();
    }
  }

  ChannelSet used_channels(std::uint32_t id) const {
    ChannelSet used = kNoChannels;
    for (std::size_t i = 0; i < program(id).channels.size(); ++i)
      if (const auto channel = static_cast<Channel>(i); prepared_.programs[id].uses(channel) > 0)
        used |= set_of(channel);
    return used;
  }

  bool shares_processor(std::uint32_t id) const {
    if (prepared_.options.processor.empty()) return false;
    for (Rank rank = 0; rank < prepared_.job.ranks.size(); ++rank)
      if (prepared_.job.ranks[rank].program == id && processors_->is_shared(rank)) return true;
    return false;
  }

  KernelClock kernel_clock(std::uint32_t rank_class) {
    const auto go_on = [this, rank_class] {
      wake(rank_class);
      advance_ready();
    };
    KernelClock clock{
        .rates = rates_[costs_.model_of(program_of(rank_class))],
        .channels = overlaps_[program_of(rank_class)].channels,
        .network = solver_,
        .timer = solver_.add_timer([this, rank_class] { advance_kernels(rank_class); }),
    };
    const Rank rank = ranks().representative[rank_class];
    if (processors_->is_shared(rank))
      clock.run_shared = [this, rank, go_on](double begin, double work,
                                             FlowSolver::Callback ended) {
        processors_->run(rank, begin, work, [go_on, ended = std::move(ended)] {
          ended();
          go_on();
        });
      };
    return clock;
  }

  /// Gives each rank class at most one channel for joint maps, the most used first.
  void find_joint_groups() {
    std::vector<const ChannelClass*> candidates;
    for (const ChannelClass& channel : folded_.classes())
      if (suits_joint_maps(channel)) candidates.push_back(&channel);
    std::ranges::stable_sort(candidates, std::greater<>(), &ChannelClass::uses);
    for (const ChannelClass* channel : candidates) {
      const auto is_taken = [&](const auto& member) { return joint_[member.rank_class].inputs; };
      if (std::ranges::any_of(channel->participants, is_taken)) continue;
      JointInputs& inputs = joint_inputs_.emplace_back(channel->participants.size(),
                                                       [this, channel] { wake(*channel); });
      for (const auto& member : channel->participants)
        joint_[member.rank_class] = {member.port, &inputs};
    }
  }

  bool suits_joint_maps(const ChannelClass& channel) {
    if (!channel.closed_form || channel.participants.size() < 2 ||
        !prepared_.channels.channels[channel.channel].is_group())
      return false;
    const ChannelClass::Participant& first = channel.participants.front();
    const std::uint32_t of = program_of(first.rank_class);
    // A map with a single collective saves no meeting.
    if (channel.uses < program(of).calls.size() || contains(overlaps_[of].channels, first.port))
      return false;
    const RankTiming timing = timing_of(first.rank_class);
    return std::ranges::all_of(channel.participants, [&](const auto& member) {
      return member.port == first.port && program_of(member.rank_class) == of &&
             timing_of(member.rank_class) == timing;
    });
  }

  void compile_ranks(const CompileOptions& options) {
    const std::uint32_t count = ranks().count();
    walks_.reserve(count);
    is_ready_.assign(count, true);
    for (std::uint32_t id = 0; id < count; ++id) {
      const std::uint32_t of = program_of(id);
      RankTiming timing = timing_of(id);
      if (private_channels_) timing.private_channels = private_channels_->of(id, timing);
      scripted_.push_back(&script_for(of, std::move(timing), options));
      walks_.emplace_back(id, program(of), calls_of(of), scripted_.back()->script, folded_,
                          meetings_, kernel_clock(id), start_of(id), joint_[id].inputs, cut_of(of));
    }
  }

  double start_of(std::uint32_t rank_class) const {
    const std::vector<Seconds>& start = prepared_.options.start;
    return start.empty() ? 0 : start[ranks().representative[rank_class]].value();
  }

  /// What rank classes with the same program and timing have in common.
  struct Scripted {
    std::uint32_t program = 0;
    RankTiming timing;
    Script script;
    std::vector<std::vector<AccountOp>> account_ops = {};  ///< made when first needed
  };

  Scripted& script_for(std::uint32_t id, RankTiming timing, const CompileOptions& options) {
    for (Scripted& entry : scripts_)
      if (prepared_.first_alike[entry.program] == prepared_.first_alike[id] &&
          entry.timing == timing &&
          (entry.program == id || (costs_.model_of(entry.program) == costs_.model_of(id) &&
                                   overlaps_[entry.program] == overlaps_[id])))
        return entry;
    Script script =
        compile(program(id), prepared_.programs[id], costs_of(id), timing, overlaps_[id], options);
    return scripts_.emplace_back(
        Scripted{.program = id, .timing = std::move(timing), .script = std::move(script)});
  }

  RankTiming timing_of(std::uint32_t rank_class) {
    RankTiming timing;
    timing.joint = joint_[rank_class].channel;
    const std::vector<double>& slowdown = prepared_.options.slowdown;
    if (!slowdown.empty()) timing.slowdown = slowdown[ranks().representative[rank_class]];
    const std::uint32_t of = program_of(rank_class);
    for (std::size_t i = 0; i < program(of).channels.size(); ++i) {
      const Channel channel = static_cast<Channel>(i);
      const std::uint32_t id = folded_.at(rank_class, channel);
      if (id == kNone || !(folded_.classes()[id].is_local() || channel == timing.joint)) continue;
      if (contains(overlaps_[of].channels, channel)) continue;  // kernels look at it
      timing.local_times[i].assign(prepared_.ops.transfers().size(), kNever);
      for (const std::uint32_t transfer : prepared_.ops.transfers_of(of, channel))
        timing.local_times[i][transfer] = plans_.at(id, transfer).uncontended;
    }
    return timing;
  }

  void wake(const ChannelClass& channel) {
    for (const auto& participant : channel.participants) wake(participant.rank_class);
    if (!advancing_) advance_ready();
  }

  void wake(std::uint32_t rank_class) {
    if (is_ready_[rank_class]) return;
    is_ready_[rank_class] = true;
    ready_.push_back(rank_class);
  }

  /// The clock has reached the expected end of a paced kernel.
  void advance_kernels(std::uint32_t rank_class) {
    advancing_ = true;
    steps_ += walks_[rank_class].advance(true);
    advance_ready();
  }

  void advance_ready() {
    advancing_ = true;
    while (!ready_.empty()) {
      const std::uint32_t next = ready_.back();
      ready_.pop_back();
      is_ready_[next] = false;
      steps_ += walks_[next].advance();
    }
    advancing_ = false;
    if (prepared_.options.progress && steps_ >= next_progress_ && !messages_) report_progress();
  }

  /// A report visits every rank class, so the interval between reports grows with their number.
  void report_progress() {
    next_progress_ = steps_ + 10'000 + 100 * walks_.size();
    double sum = 0;
    for (const RankWalk& walk : walks_) sum += walk.share_done();
    prepared_.options.progress(sum / static_cast<double>(walks_.size()));
  }

  void check_all_done() const {
    constexpr std::size_t kNamed = 8;
    std::string stuck;
    std::size_t count = 0;
    for (std::uint32_t id = 0; id < walks_.size(); ++id)
      for (const std::string& where : walks_[id].stuck())
        if (++count <= kNamed)
          stuck += "\n  rank " + std::to_string(ranks().representative[id]) + " (" +
                   program(program_of(id)).name + "): " + where;
    STEPCAST_CHECK(count == 0, "deadlock: these ops wait for each other for ever" + stuck);
  }

  /// `end` is the step time, of which the rounds that were not simulated take `omitted`.
  Simulation report(double end, double omitted) {
    Simulation result;
    result.grade = Grade::kMeasured;
    for (const OpCosts& costs : op_costs_) result.grade = worst(result.grade, costs.grade);
    result.flows = solver_.num_flows();
    result.events = steps_;
    result.step_time = Seconds(end);
    std::vector<SimulatedRank> simulated(walks_.size());
    for (std::uint32_t id = 0; id < walks_.size(); ++id) {
      simulated[id].report.program = program_of(id);
      simulated[id].report.end = Seconds(walks_[id].end() + omitted);
      if (with_account_) account(id, end, simulated[id]);
    }
    add_ranks(simulated, result);
    if (with_account_) result.links = find_busiest_links(prepared_, plans_);
    if (with_account_ && prepared_.options.traffic && !shortened_)
      result.traffic = std::make_shared<const Traffic>(
          find_traffic(prepared_, costs_, plans_, meetings_, messages_ ? &*messages_ : nullptr));
    return result;
  }

  /// Where steps overlap, a rank is busy with the step before until the first message that it needs
  /// is on its way.
  double late_start(std::uint32_t id) const {
    if (!prepared_.job.steps_overlap) return 0;
    const Program& its = program(program_of(id));
    for (const Call& call : its.calls)
      for (const Op& op : its.blocks[call.block].ops) {
        if (std::holds_alternative<Compute>(op.what)) return 0;
        if (const auto* const receive = std::get_if<Recv>(&op.what))
          return meetings_.meeting(meetings_.id_of(folded_.at(id, receive->channel), 0)).start;
      }
    return 0;
  }

  struct SimulatedRank {
    RankReport report;
    std::vector<Span> spans;
  };

  /// Ranks that differ only in what never limits them were simulated as one, and are told apart.
  void add_ranks(const std::vector<SimulatedRank>& simulated, Simulation& result) const {
    const Classes& alike = prepared_.channels.alike.ranks;
    result.class_of_rank = alike.of;
    std::size_t spans = 0;
    for (const Rank rank : alike.representative) spans += simulated[ranks().of[rank]].spans.size();
    result.trace.spans.reserve(spans);
    for (std::uint32_t id = 0; id < alike.count(); ++id) {
      const Rank representative = alike.representative[id];
      const SimulatedRank& rank = simulated[ranks().of[representative]];
      RankReport& report = result.ranks.emplace_back(rank.report);
      report.representative = representative;
      report.count = alike.size[id];
      for (const Span& span : rank.spans) {
        result.trace.spans.push_back(span);
        result.trace.spans.back().rank = representative;
      }
    }
  }

  void account(std::uint32_t id, double step_time, SimulatedRank& rank) {
    const std::uint32_t of = program_of(id);
    Scripted& scripted = *scripted_[id];
    if (scripted.account_ops.empty())
      scripted.account_ops = account_ops(program(of), prepared_.programs[of], costs_of(of),
                                         scripted.timing, overlaps_[of]);
    const WalkedRank walked{.rank_class = id,
                            .program = program(of),
                            .index = calls_of(of),
                            .ops = scripted.account_ops,
                            .channels = folded_,
                            .meetings = meetings_,
                            .start = start_of(id),
                            .kernel_ends = walks_[id].kernel_ends(),
                            .late = late_start(id),
                            .cut = cut_of(of)};
    RankAccount account = (macros_ ? attribute : attribute_op_by_op)(walked, step_time);
    rank.report.time = std::move(account.time);
    rank.report.compute_by_kind = std::move(account.compute_by_kind);
    rank.report.work = account.work;
    rank.report.unmeasured_sigma = account.unmeasured_sigma;
    rank.report.cpu_work = account.cpu_work;
    // Spans have a separate walk, so that the times have the same bits with and without them.
    if (prepared_.options.spans && !shortened_)
      rank.spans = attribute_op_by_op(walked, step_time).spans;
  }

  const PreparedJob& prepared_;
  const ShortenedJob* shortened_;
  const FoldedChannels& folded_;
  bool with_account_, macros_;
  FlowSolver& solver_;
  const JobCosts& costs_;
  std::vector<OpCosts> op_costs_;  // by model, as is the next
  std::vector<KernelRates> rates_;
  std::vector<Overlap> overlaps_;  // by program
  ChannelPlans plans_;
  Meetings meetings_;
  std::vector<double> capacities_;       // of the solver's links
  std::optional<JobMessages> messages_;  // with Fidelity::kMessage; reports the progress itself
  std::optional<Processors> processors_;
  std::optional<PrivateChannels> private_channels_;  // set if runs may be isolated
  struct Joint {
    std::optional<Channel> channel;
    JointInputs* inputs = nullptr;
  };
  std::deque<JointInputs> joint_inputs_;
  std::vector<Joint> joint_;  // by rank class
  std::deque<Scripted> scripts_;
  std::vector<Scripted*> scripted_;  // by rank class, as are the next two
  std::vector<RankWalk> walks_;
  std::vector<std::uint8_t> is_ready_;
  std::vector<std::uint32_t> ready_;
  bool advancing_ = false;
  std::uint64_t steps_ = 0;
  std::uint64_t next_progress_ = 0;  // value of steps_ at which progress is reported next
};

}  // namespace

Simulation run_job(const PreparedJob& job, const JobCosts& costs, const EngineChoices& choices) {
  const auto run = [&](const ShortenedJob* shortened) {
    if (choices.simulated_share) *choices.simulated_share += shortened ? shortened->share : 1;
    return JobRun(job, costs, choices, shortened).run();
  };
  std::optional<Simulation> steady;
  if (job.shortened && choices.extrapolates) steady = run(&*job.shortened);
  if (steady && !(choices.with_account && (job.options.spans || job.options.traffic)))
    return std::move(*steady);
  Simulation whole = run(nullptr).value();
  if (!steady) return whole;
  // The figures must not depend on whether a trace is asked for.
  steady->trace = std::move(whole.trace);
  steady->traffic = std::move(whole.traffic);
  return std::move(*steady);
}

Simulation run_job_in_lanes(const PreparedJob& job, const JobCosts& costs, EngineChoices choices) {
  try {
    return run_job(job, costs, choices);
  } catch (const PostedTooLate&) {
    if (std::exchange(choices.joint_maps, false)) return run_job_in_lanes(job, costs, choices);
    choices.compile.lanes = Lanes::kSeparate;
    return run_job(job, costs, choices);
  }
}

void check_job(const PreparedJob& job, const JobCosts& costs) {
  // No transfer is started, so SimGrid need not be loaded.
  const std::unique_ptr<FlowSolver> unused = make_quick_solver();
  JobRun(job, costs, {.compile = {}, .solver = unused.get()});
}

Simulation run_job(const Job& job, const Fabric& fabric, const JobCosts& costs,
                   const SimulateOptions& options, const EngineChoices& choices) {
  return run_job(PreparedJob(job, fabric, options, choices.closed_forms), costs, choices);
}

}  // namespace stepcast
