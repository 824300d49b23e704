#include "sim/engine/fold.h"

#include <algorithm>
#include <bit>
#include <unordered_map>
#include <utility>

#include "sim/base/error.h"

namespace stepcast {
namespace {

/// 128 bits in two independent halves. Sums of them hash multisets.
struct Colour {
  std::uint64_t a = 0, b = 0;
  bool operator==(const Colour&) const = default;
  Colour& operator+=(const Colour& other) { return a += other.a, b += other.b, *this; }
};

/// Bijective mixing of 64 bits: the finaliser of MurmurHash3 (Appleby, public domain constants).
std::uint64_t mix(std::uint64_t x) {
  x = (x ^ (x >> 33)) * 0xff51afd7ed558ccdULL;
  x = (x ^ (x >> 33)) * 0xc4ceb9fe1a85ec53ULL;
  return x ^ (x >> 33);
}

/// An edge from a channel to a rank or a link.
struct Edge {
  std::uint32_t to = 0;      ///< Ranks come first, then links.
  std::uint64_t factor = 0;  ///< an odd hash of the edge's label

  /// Returns a neighbour's colour as seen along the edge. Both numbers are mixed already.
  Colour seen(const Colour& colour) const { return {colour.a * factor, colour.b * factor}; }
};

/// A thing's next colour: its own, and the multiset of what it sees.
inline Colour next_colour(const Colour& own, const Colour& sum) {
  return {mix(own.a * 3 + sum.a), mix(own.b + std::rotl(sum.b, 23) + 0x632be59bd9b4e019ULL)};
}

/// Distinct colours, numbered by first occurrence. Most things are alike, so that the table stays
/// small. Nothing depends on its order.
class ColourIndex {
 public:
  std::uint32_t id_of(const Colour& colour) {
    if (!ids_.empty() && colour == last_) return last_id_;
    last_ = colour;
    return last_id_ = ids_.try_emplace(colour, count()).first->second;
  }
  std::uint32_t count() const { return static_cast<std::uint32_t>(ids_.size()); }

 private:
  struct FirstHalf {
    std::size_t operator()(const Colour& colour) const noexcept { return colour.a; }
  };
  std::unordered_map<Colour, std::uint32_t, FirstHalf> ids_;
  Colour last_;  // Neighbours often have one colour.
  std::uint32_t last_id_ = 0;
};

std::uint32_t count_distinct(const std::vector<Colour>& colours) {
  ColourIndex index;
  for (const Colour& colour : colours) index.id_of(colour);
  return index.count();
}

/// `kind` tells ranks from links with the same number.
void append_initial(std::span<const std::uint64_t> numbers, std::uint64_t kind,
                    std::vector<Colour>& colours) {
  const std::size_t first = colours.size();
  colours.resize(first + numbers.size());
  std::ranges::transform(numbers, colours.data() + first, [kind](std::uint64_t number) {
    return Colour{mix(number + kind * 0x2545f4914f6cdd1dULL), mix(~number)};
  });
}

[[gnu::flatten]] Classes number(std::span<const Colour> colours) {
  Classes classes;
  ColourIndex index;
  classes.of.resize(colours.size());
  for (std::uint32_t thing = 0; thing < colours.size(); ++thing) {
    const std::uint32_t id = index.id_of(colours[thing]);
    if (id == classes.size.size()) {
      classes.representative.push_back(thing);
      classes.size.push_back(0);
    }
    ++classes.size[id];
    classes.of[thing] = id;
  }
  return classes;
}

class Refinement {
 public:
  Refinement(const FoldGraph& graph, const std::vector<bool>& left_out)
      : num_ranks_(graph.rank_colour.size()), edges_(graph.members.size() + graph.uses.size()) {
    append_initial(graph.channel_colour, 1, channels_);
    append_initial(graph.rank_colour, 1, others_);
    append_initial(graph.link_colour, 2, others_);
    std::vector<std::uint8_t> is_left_out(left_out.begin(), left_out.end());
    is_left_out.resize(graph.link_colour.size());
    Edge* next = edges_.data();
    const auto add = [&](std::size_t to, std::uint64_t label) {
      *next++ = {static_cast<std::uint32_t>(to), mix(~label) | 1};
    };
    for (std::uint32_t channel = 0; channel < channels_.size(); ++channel) {
      Edge* const first = next;
      for (const auto& member : graph.members_of(channel)) add(member.rank, member.port);
      for (const auto& use : graph.uses_of(channel))
        if (!is_left_out[use.link]) add(num_ranks_ + use.link, use.label);
      edges_of_.emplace_back(first, next);
    }
  }

  Quotient run() {
    // Every colour contains the previous one, and ranks and links see only channels. So a later
    // round that splits no class of channels proves the partition stable.
    for (std::uint32_t before = kNotCounted;; recolour_ranks_and_links()) {
      recolour_channels();
      const std::uint32_t now = count_distinct(channels_);
      if (std::exchange(before, now) == now) break;
    }
    Quotient quotient;
    quotient.ranks = number(std::span(others_).first(num_ranks_));
    quotient.channels = number(channels_);
    quotient.links = number(std::span(others_).subspan(num_ranks_));
    return quotient;
  }

 private:
  static constexpr std::uint32_t kNotCounted = ~0u;

  void recolour_channels() {
    for (std::uint32_t channel = 0; channel < channels_.size(); ++channel) {
      Colour sum;
      for (const Edge& edge : edges_of_[channel]) sum += edge.seen(others_[edge.to]);
      channels_[channel] = next_colour(channels_[channel], sum);
    }
  }

  void recolour_ranks_and_links() {
    std::vector<Colour> sums(others_.size());
    for (std::uint32_t channel = 0; channel < channels_.size(); ++channel) {
      const Colour colour = channels_[channel];
      for (const Edge& edge : edges_of_[channel]) sums[edge.to] += edge.seen(colour);
    }
    for (std::size_t i = 0; i < sums.size(); ++i) others_[i] = next_colour(others_[i], sums[i]);
  }

  std::size_t num_ranks_;
  std::vector<Edge> edges_;
  std::vector<std::span<const Edge>> edges_of_;  // by channel
  std::vector<Colour> channels_, others_;        // The others are the ranks, then the links.
};

}  // namespace

Quotient fold(const FoldGraph& graph, const std::vector<bool>& left_out) {
  STEPCAST_CHECK(graph.member_begin.size() == graph.channel_colour.size() + 1 &&
                     graph.use_begin.size() == graph.channel_colour.size() + 1,
                 "fold graph: one range of members and links per channel");
  return Refinement(graph, left_out).run();
}

}  // namespace stepcast
