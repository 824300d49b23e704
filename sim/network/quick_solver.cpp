// A FlowSolver that computes max-min fair bandwidths by progressive filling (Bertsekas and
// Gallager, Data Networks, 1992, section 6.5.2). Unlike SimGrid's solver, it has no start-up cost,
// and a process may create several instances.
#include <algorithm>
#include <cstdint>
#include <limits>
#include <memory>
#include <vector>

#include "sim/network/flow_clock.h"

namespace stepcast {
namespace {

class FilledLinks final : public MaxminBackEnd {
 public:
  void reset(std::span<const double> capacities) override {
    links_.assign(capacities.size(), {});
    for (std::size_t i = 0; i < capacities.size(); ++i) links_[i].capacity = capacities[i];
  }

  /// Raises the bandwidths of all transfers equally. A transfer's bandwidth becomes final when one
  /// of its links is saturated or it reaches its own limit. The bandwidths of the remaining
  /// transfers continue to rise.
  void solve(std::span<Member> component) override {
    load_links(component);
    while (!rising_.empty()) {
      const double level = next_level();
      for (const std::uint32_t link : used_)
        links_[link].is_full =
            links_[link].load > 0 && links_[link].left <= level * links_[link].load * kRounding;
      std::erase_if(rising_, [&](Member* member) { return stops(*member, level); });
    }
  }

  void end(FlowId) override {}

 private:
  static constexpr double kRounding = 1 + 1e-14;

  struct Link {
    double capacity = 0;
    double left = 0;  ///< the capacity not used by transfers whose bandwidth is final
    /// The number of transfers on this link whose bandwidth is not yet final. A transfer that
    /// crosses the link n times counts n times. The value is zero between calls of solve().
    double load = 0;
    bool is_full = false;
  };

  static double bound_of(const Member& member) {
    const double bound = member.route->rate_bound;
    return bound > 0 ? bound : std::numeric_limits<double>::infinity();
  }

  void load_links(std::span<Member> component) {
    used_.clear();
    for (Member& member : component) {
      rising_.push_back(&member);
      for (const FlowRoute::Use& use : member.route->uses) {
        Link& link = links_[use.link];
        if (link.load == 0) {
          used_.push_back(use.link);
          link.left = link.capacity;
        }
        link.load += use.weight;
      }
    }
  }

  double next_level() const {
    double level = std::numeric_limits<double>::infinity();
    for (const std::uint32_t link : used_)
      if (links_[link].load > 0) level = std::min(level, links_[link].left / links_[link].load);
    for (const Member* member : rising_) level = std::min(level, bound_of(*member));
    return level;
  }

  /// If the transfer has reached its bandwidth limit or uses a saturated link, fixes its bandwidth
  /// at `level`, deducts that bandwidth from its links, and returns true. Otherwise returns false.
  bool stops(Member& member, double level) {
    const auto is_full = [&](const FlowRoute::Use& use) { return links_[use.link].is_full; };
    if (bound_of(member) > level && std::ranges::none_of(member.route->uses, is_full)) return false;
    member.rate = level;
    for (const FlowRoute::Use& use : member.route->uses) {
      links_[use.link].left -= use.weight * level;
      links_[use.link].load -= use.weight;
    }
    return true;
  }

  std::vector<Link> links_;
  std::vector<std::uint32_t> used_;  // the links used by the transfers being solved
  std::vector<Member*> rising_;
};

}  // namespace

std::unique_ptr<FlowSolver> make_quick_solver() {
  return make_flow_clock(std::make_unique<FilledLinks>());
}

}  // namespace stepcast
