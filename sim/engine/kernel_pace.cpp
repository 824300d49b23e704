#include "sim/engine/kernel_pace.h"

#include <algorithm>
#include <limits>

namespace stepcast {
namespace {

constexpr double kForever = std::numeric_limits<double>::infinity();

double end_of(const Meeting& meeting) { return meeting.end == kUnknown ? kForever : meeting.end; }
bool has_begun(const Meeting& meeting) { return meeting.missing == 0; }

}  // namespace

KernelRates::KernelRates(const CostModel& costs) {
  const auto beside = [&](KernelFamily family) {
    return Beside{costs.rate_beside_collective(family), costs.rate_beside_p2p(family)};
  };
  products = beside(KernelFamily::kGemm);
  memory_bound = beside(KernelFamily::kMemoryBound);
}

ChannelSet KernelRates::slowing_channels(const Program& program) const {
  ChannelSet channels = kNoChannels;
  for (std::size_t i = 0; i < program.channels.size(); ++i)
    if (products.at(program.channels[i]) != 1 || memory_bound.at(program.channels[i]) != 1)
      channels |= set_of(static_cast<Channel>(i));
  return channels;
}

void TransfersBeside::forget_before(double time) {
  std::erase_if(posted_, [&](const Posted& posted) {
    return stepcast::end_of(meetings_.meeting(posted.meeting)) <= time;
  });
}

void TransfersBeside::Pace::find_rates(double time) {
  products_ = memory_bound_ = 1;
  until_ = kForever;
  for (const Posted& posted : transfers_.posted_) {
    const Meeting& meeting = transfers_.meetings_.meeting(posted.meeting);
    if (!has_begun(meeting)) continue;
    const double end = stepcast::end_of(meeting);
    if (time < meeting.start) {
      until_ = std::min(until_, meeting.start);
    } else if (time < end) {
      const auto kind =
          posted.is_collective ? &KernelRates::Beside::collective : &KernelRates::Beside::p2p;
      products_ *= rates_.products.*kind;
      memory_bound_ *= rates_.memory_bound.*kind;
      until_ = std::min(until_, end);
    }
  }
}

}  // namespace stepcast
