#include "sim/engine/meetings.h"

#include <algorithm>
#include <utility>

#include "sim/base/error.h"

namespace stepcast {
namespace {

/// The clock's resolution, relative: dates closer than this are the same.
constexpr double kClockTolerance = 1e-9;

}  // namespace

bool has_passed(double date, double now) { return date < now - kClockTolerance * (1 + now); }

Meetings::Meetings(const FoldedChannels& channels, ChannelPlans& plans, FlowSolver& solver,
                   Listener listener)
    : channels_(channels), plans_(plans), solver_(solver), listener_(std::move(listener)) {}

void Meetings::allocate(std::span<const std::uint32_t> counts) {
  for (const std::uint32_t count : counts) first_.push_back(first_.back() + count);
  meetings_.resize(first_.back());
}

FlowSolver::Callback Meetings::finisher(std::uint32_t channel_class, MeetingId id) {
  return [this, channel_class, id] { finish(channel_class, id, solver_.now()); };
}

void Meetings::start_flow(std::uint32_t channel_class, MeetingId id) {
  const ClassPlan& plan = plans_.at(channel_class, meetings_[id].transfer);
  solver_.start(plan.path, plan.bytes, plan.rate_bound, finisher(channel_class, id));
}

Meetings::MeetingId Meetings::post(std::uint32_t channel_class, std::uint32_t ordinal,
                                   std::uint32_t transfer, double time, bool receives_eagerly) {
  const ChannelClass& channel = channels_.classes()[channel_class];
  const MeetingId id = id_of(channel_class, ordinal);
  STEPCAST_CHECK(id < first_[channel_class + 1],
                 "a channel has fewer transfers than a participant posts");
  if (receives_eagerly) return id;
  Meeting& meeting = meetings_[id];
  if (meeting.missing == kNone)
    meeting.missing = channel.eager ? 1 : static_cast<std::uint32_t>(channel.participants.size());
  STEPCAST_CHECK(meeting.missing > 0, "a transfer is posted twice by one participant");
  meeting.start = std::max(meeting.start, time);
  if (--meeting.missing == 0) begin(channel_class, transfer, id);
  return id;
}

void Meetings::begin(std::uint32_t channel_class, std::uint32_t transfer, MeetingId id) {
  meetings_[id].transfer = transfer;
  const double start = meetings_[id].start;
  const ClassPlan& plan = plans_.at(channel_class, transfer);
  const bool is_flow = !channels_.classes()[channel_class].closed_form && !plan.path.empty();
  if (has_passed(start, solver_.now()) && (is_flow || in_order_)) throw PostedTooLate{};
  if (!is_flow) return finish(channel_class, id, start + plan.uncontended);
  if (carrier_) return carrier_(channel_class, transfer, start, finisher(channel_class, id));
  // With no more than these 16 bytes of captures, std::function does not allocate.
  solver_.at(start + plan.latency, [this, channel_class, id] { start_flow(channel_class, id); });
}

void Meetings::finish(std::uint32_t channel_class, MeetingId id, double end) {
  meetings_[id].end = end;
  listener_(channels_.classes()[channel_class], id);
}

}  // namespace stepcast
