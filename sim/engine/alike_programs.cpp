#include "sim/engine/alike_programs.h"

#include <algorithm>

#include "sim/engine/program_index.h"

namespace stepcast {
namespace {

/// Compares the fields of two ops that affect their time. Buffers, operands and tags do not.
struct TakesSameTime {
  const What& other;

  template <typename Op>
  bool operator()(const Op& op) const {
    return same(op, std::get<Op>(other));
  }

 private:
  static bool same(const Compute& a, const Compute& b) { return a.kernel == b.kernel; }
  static bool same(const Collective& a, const Collective& b) {
    return a.channel == b.channel && transfer_of(a) == transfer_of(b);
  }
  static bool same(const Send& a, const Send& b) {
    return a.channel == b.channel && a.size == b.size;
  }
  static bool same(const Recv& a, const Recv& b) {
    return a.channel == b.channel && a.size == b.size;
  }
  static bool same(const HostCopy& a, const HostCopy& b) {
    return a.size == b.size && a.pageable == b.pageable;
  }
  static bool same(const HostWork& a, const HostWork& b) {
    return a.what == b.what && a.times == b.times;
  }
  static bool same(const Alloc&, const Alloc&) { return true; }
  static bool same(const Free&, const Free&) { return true; }
  static bool same(const HostWait&, const HostWait&) { return true; }
};

bool are_alike(const Op& a, const Op& b) {
  return a.stream == b.stream && a.signals == b.signals && a.captured == b.captured &&
         a.what.index() == b.what.index() && a.waits_for == b.waits_for &&
         std::visit(TakesSameTime{b.what}, a.what);
}

bool are_alike(const Block& a, const Block& b) {
  return a.ops.size() == b.ops.size() &&
         std::ranges::equal(a.ops, b.ops, [](const Op& x, const Op& y) { return are_alike(x, y); });
}

bool are_alike(const ChannelRow& a, const ChannelRow& b) {
  return a.kind == b.kind && a.meets == b.meets && a.eager == b.eager &&
         a.joins_sites == b.joins_sites;
}

bool are_alike(const Program& a, const Program& b) {
  const auto alike = [](const auto& x, const auto& y) { return are_alike(x, y); };
  return a.device == b.device && a.blocks.size() == b.blocks.size() &&
         a.events.size() == b.events.size() && a.streams.size() == b.streams.size() &&
         std::ranges::equal(a.channels, b.channels, alike) &&
         std::ranges::equal(a.blocks, b.blocks, alike);
}

}  // namespace

std::vector<std::uint32_t> first_alike(const Job& job) {
  std::vector<std::uint32_t> first;
  for (std::uint32_t id = 0; id < job.programs.size(); ++id) {
    // Equivalent pipeline stages are adjacent, so only the previous program is compared.
    const bool is_same = id > 0 && are_alike(job.programs[id - 1], job.programs[id]);
    first.push_back(is_same ? first.back() : id);
  }
  return first;
}

bool take_same_time(const Job& a, const Job& b) {
  const auto same_call = [](const Call& x, const Call& y) {
    return x.block == y.block && x.microbatch == y.microbatch;
  };
  const auto same_program = [&](const Program& x, const Program& y) {
    return are_alike(x, y) && std::ranges::equal(x.calls, y.calls, same_call);
  };
  const auto same_place = [](const RankPlace& x, const RankPlace& y) {
    return x.program == y.program && x.channels == y.channels;
  };
  return std::ranges::equal(a.programs, b.programs, same_program) &&
         std::ranges::equal(a.ranks, b.ranks, same_place) &&
         std::ranges::equal(a.groups, b.groups, {}, &Group::ranks, &Group::ranks);
}

}  // namespace stepcast
