#include "sim/apps/interop/chakra/traced_channels.h"

#include <algorithm>
#include <numeric>
#include <set>

#include "sim/base/json_fields.h"

namespace stepcast {
namespace {

std::vector<Rank> all_ranks_of(const Job& job) {
  std::vector<Rank> ranks(job.ranks.size());
  std::iota(ranks.begin(), ranks.end(), 0);
  return ranks;
}

}  // namespace

TracedChannels::TracedChannels(Job& job, const std::string& groups_file) : job_(job) {
  groups_["0"].ranks = all_ranks_of(job);
  if (groups_file.empty()) return;
  const JsonValue root = read_json_file(groups_file).root();
  Problems problems;
  if (!root.is_object()) problems.add(root.problem("must be an object of groups: {\"1\": [0, 1]}"));
  for (const std::string& name : root.keys()) {
    Group& group = groups_[name] = {};
    std::set<std::int64_t> seen;
    for (const JsonValue& value : root.member(name)->elements()) {
      const std::int64_t rank = value.as_integer().value_or(-1);
      if (rank < 0 || rank >= std::ssize(job.ranks) || !seen.insert(rank).second)
        problems.add(
            value.problem("= " + value.excerpt() + " must be a rank that has a file, 0 to " +
                          std::to_string(job.ranks.size() - 1) + ", and appear once in its group"));
      group.ranks.push_back(static_cast<Rank>(rank));
    }
  }
  problems.raise_if_any();
}

void TracedChannels::add_pytorch_groups(const std::string& text) {
  // The JSON list of groups is embedded in the string form of a Python list, so extract it first.
  const std::size_t begin = text.find("[{"), end = text.rfind("}]");
  if (begin == std::string::npos || end == std::string::npos || end < begin) return;
  std::vector<JsonValue> entries;
  try {
    entries = parse_json(text.substr(begin, end + 2 - begin), "").root().elements();
  } catch (const Error&) {
    // Ignore an unparsable list. If a node uses one of its groups, group() reports an error that
    // suggests --groups.
    return;
  }
  for (const JsonValue& entry : entries) {
    const auto name = entry.member("pg_name"), ranks = entry.member("ranks");
    if (!name || !name->as_string() || !ranks || !ranks->is_array()) continue;
    if (const auto size = entry.member("group_size"))
      recorded_ranks_ = std::max(recorded_ranks_, size->as_integer().value_or(0));
    Group group;
    std::set<std::int64_t> with_file;
    for (const JsonValue& value : ranks->elements()) {
      const std::int64_t rank = value.as_integer().value_or(-1);
      if (rank >= 0 && rank < std::ssize(job_.ranks)) with_file.insert(rank);
      group.ranks.push_back(static_cast<Rank>(rank));
    }
    if (with_file.size() < group.ranks.size()) continue;
    // An empty list means all ranks.
    if (group.ranks.empty()) group.ranks = all_ranks_of(job_);
    const std::string key(*name->as_string());
    const std::vector<Rank>& known = groups_.emplace(key, group).first->second.ranks;
    if (std::ranges::find_first_of(group.ranks, known) != group.ranks.end()) continue;
    // Earlier releases of PyTorch give one name to all groups of a split_group() call.
    const std::string own_key = key + '\n' + std::to_string(group.ranks.front());
    if (groups_.emplace(own_key, group).second)
      for (const Rank rank : group.ranks) namesakes_[{key, rank}] = own_key;
  }
}

template <typename IsFree>
Channel TracedChannels::free_channel(ChannelKind kind, IsFree is_free) {
  for (std::size_t row = 0; row < rows_.size(); ++row)
    if (rows_[row].kind == kind && is_free(static_cast<Channel>(row), rows_[row].meets))
      return static_cast<Channel>(row);
  const auto own = static_cast<Channel>(rows_.size()),
             next = static_cast<Channel>(rows_.size() + 1);
  if (kind == ChannelKind::kGroup) {
    rows_.push_back({"collectives", kind, own, "collectives", "collectives"});
  } else {
    rows_.push_back({"a peer", ChannelKind::kSend, next, "messages", "messages"});
    rows_.push_back({"a peer", ChannelKind::kReceive, own, "messages", "messages"});
  }
  // Each channel needs its own stream, in addition to the compute stream.
  if (rows_.size() >= kMaxStreams)
    throw Error(ErrorKind::kUnsupported,
                "needs more than " + std::to_string(kMaxStreams - 1) +
                    " streams on a rank (one per process group and message direction); trace "
                    "an exchange with many peers as one all_to_all");
  return own;
}

const Group& TracedChannels::group(const std::string& name, Rank member) {
  const auto namesake = namesakes_.find({name, member});
  const auto found = groups_.find(namesake != namesakes_.end() ? namesake->second
                                  : name.empty()               ? "0"
                                                               : name);
  if (found == groups_.end())
    throw Error(ErrorKind::kInput, "has pg_name \"" + name +
                                       "\", whose ranks are not known or do not all have a file; "
                                       "list them in a file for --groups: {\"" +
                                       name + "\": [0, 1]}");
  Group& group = found->second;
  // A single-rank group does not communicate, so it needs no channel.
  if (group.ranks == std::vector{member}) return group;
  const auto [place, is_new] =
      placed_.emplace(found->first, static_cast<std::uint32_t>(job_.groups.size()));
  if (is_new) {
    group.channel = free_channel(ChannelKind::kGroup, [&](Channel channel, Channel) {
      return std::ranges::all_of(group.ranks,
                                 [&](Rank rank) { return job_.ranks[rank].at(channel) == kNone; });
    });
    for (const Rank rank : group.ranks) job_.ranks[rank].at(group.channel) = place->second;
    job_.groups.push_back(group);
  }
  if (job_.ranks[member].at(group.channel) != place->second)
    throw Error(ErrorKind::kInput, "has pg_name \"" + name + "\", and rank " +
                                       std::to_string(member) +
                                       " is not in that group; fix the groups file");
  return group;
}

Channel TracedChannels::way(std::int64_t from, std::int64_t to, std::int64_t number) {
  if (from == to || std::min(from, to) < 0 || std::max(from, to) >= std::ssize(job_.ranks))
    throw Error(ErrorKind::kInput,
                "goes from rank " + std::to_string(from) + " to rank " + std::to_string(to) +
                    "; comm_src and comm_dst must be two ranks that have a file");
  if (const auto known = ways_.find({from, to, number}); known != ways_.end()) return known->second;
  RankPlace &sender = job_.ranks[static_cast<Rank>(from)],
            &receiver = job_.ranks[static_cast<Rank>(to)];
  const Channel channel = free_channel(ChannelKind::kSend, [&](Channel out, Channel in) {
    return sender.at(out) == kNone && receiver.at(in) == kNone;
  });
  sender.at(channel) = static_cast<Rank>(to);
  receiver.at(rows_[static_cast<std::size_t>(channel)].meets) = static_cast<Rank>(from);
  return ways_[{from, to, number}] = channel;
}

}  // namespace stepcast
