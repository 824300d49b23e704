#include "sim/program/verify_sequences.h"

#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <utility>

#include "sim/base/quantity_text.h"
#include "sim/program/channels.h"
#include "sim/program/op_text.h"

namespace stepcast {
namespace {

/// What both sides have to agree on.
struct Terms {
  Bytes size;
  std::uint32_t tag = 0;  ///< of a message
  CollectiveKind kind{};  ///< of a collective
  Dtype dtype{};
  auto operator<=>(const Terms&) const = default;
};

Terms terms_of(const Op& op) {
  if (const Send* send = std::get_if<Send>(&op.what)) return {.size = send->size, .tag = send->tag};
  if (const Recv* recv = std::get_if<Recv>(&op.what)) return {.size = recv->size, .tag = recv->tag};
  const Collective& collective = std::get<Collective>(op.what);
  return {.size = collective.size, .kind = collective.kind, .dtype = collective.dtype};
}

std::string text(const ChannelCursor& cursor, bool is_message) {
  if (cursor.at_end()) return "nothing";
  const Terms terms = terms_of(cursor.op());
  return cursor.place() + " of " + to_text(terms.size) + " (" + std::to_string(terms.size.value()) +
         " B) " +
         (is_message ? "with tag " + std::to_string(terms.tag) : std::string(name_of(terms.dtype)));
}

using ChannelBits = std::uint32_t;
/// The transfers of a step by channel, each as the number of its terms.
using Sequences = std::array<std::vector<std::uint32_t>, kMaxChannels>;

Sequences sequences_of(const Program& program, ChannelBits channels,
                       std::map<Terms, std::uint32_t>& numbers) {
  Sequences sequences;
  if (channels == 0) return sequences;
  struct Transfer {
    std::vector<std::uint32_t>* sequence;
    std::uint32_t terms;
  };
  std::vector<std::vector<Transfer>> of_block(program.blocks.size());
  for (BlockId block = 0; block < of_block.size(); ++block)
    for (const Op& op : program.blocks[block].ops)
      if (const auto channel = channel_of(op.what);
          channel && (channels >> static_cast<unsigned>(*channel) & 1))
        of_block[block].push_back(
            {&sequences[static_cast<std::size_t>(*channel)],
             numbers.try_emplace(terms_of(op), numbers.size()).first->second});
  for (const Call& call : program.calls)
    for (const Transfer& transfer : of_block[call.block])
      transfer.sequence->push_back(transfer.terms);
  return sequences;
}

class SequenceCheck {
 public:
  SequenceCheck(const Job& job, Findings& findings)
      : job_(job), findings_(findings), compared_(job.programs.size()) {}

  void run() {
    list_pairs();
    std::map<Terms, std::uint32_t> numbers;
    std::vector<Sequences> sequences;
    sequences.reserve(job_.programs.size());
    for (std::size_t id = 0; id < job_.programs.size(); ++id)
      sequences.push_back(sequences_of(job_.programs[id], compared_[id], numbers));
    const auto sequence = [&](Side side) -> const auto& {
      return sequences[job_.ranks[side.rank].program][static_cast<std::size_t>(side.channel)];
    };
    for (const auto& [a, b] : pairs_)
      if (sequence(a) != sequence(b)) find_difference(a, b);
  }

 private:
  struct Side {
    Rank rank = 0;
    Channel channel{};
  };

  void list_pairs() {
    for (const Group& group : job_.groups)
      for (std::size_t i = 1; i < group.ranks.size(); ++i)
        if (&program_of(group.ranks[i]) != &program_of(group.ranks[i - 1]))
          add_pair({group.ranks.front(), group.channel}, {group.ranks[i], group.channel});
    for (Rank rank = 0; rank < job_.ranks.size(); ++rank) {
      const RankPlace& place = job_.ranks[rank];
      const std::vector<ChannelRow>& rows = program_of(rank).channels;
      for (std::size_t c = 0; c < rows.size(); ++c)
        if (rows[c].kind == ChannelKind::kSend && place.channels[c] != kNone)
          add_pair({rank, static_cast<Channel>(c)}, {place.channels[c], rows[c].meets});
    }
  }

  const Program& program_of(Rank rank) const { return job_.programs[job_.ranks[rank].program]; }

  /// One pair of ranks stands for all pairs with the same programs.
  void add_pair(Side a, Side b) {
    const std::uint32_t program_a = job_.ranks[a.rank].program,
                        program_b = job_.ranks[b.rank].program;
    // Consecutive ranks mostly have the same partners, which saves the search.
    const std::pair programs(program_a, program_b);
    if (std::exchange(latest_[static_cast<std::size_t>(a.channel)], programs) == programs) return;
    if (!listed_.insert({a.channel, program_a, program_b}).second) return;
    pairs_.emplace_back(a, b);
    compared_[program_a] |= 1u << static_cast<unsigned>(a.channel);
    compared_[program_b] |= 1u << static_cast<unsigned>(b.channel);
  }

  void find_difference(Side a, Side b) {
    ChannelCursor mine(program_of(a.rank), a.channel), theirs(program_of(b.rank), b.channel);
    std::size_t count = 0;
    for (; !mine.at_end() && !theirs.at_end() && terms_of(mine.op()) == terms_of(theirs.op());
         ++count) {
      mine.advance();
      theirs.advance();
    }
    const bool is_message = !is_group(program_of(a.rank), a.channel);
    add(a.rank, b.rank, count, text(mine, is_message), text(theirs, is_message));
  }

  /// Only the first difference of two programs is told: the ones after it follow from it.
  void add(Rank a, Rank b, std::size_t count, const std::string& mine, const std::string& theirs) {
    findings_.add([&] {
      return "ranks " + std::to_string(a) + " and " + std::to_string(b) + " do not meet: number " +
             std::to_string(count) + " is " + mine + " on the one, " + theirs + " on the other";
    });
  }

  const Job& job_;
  Findings& findings_;
  std::set<std::tuple<Channel, std::uint32_t, std::uint32_t>> listed_;
  // By channel: the programs of the latest call of add_pair().
  std::array<std::optional<std::pair<std::uint32_t, std::uint32_t>>, kMaxChannels> latest_;
  std::vector<std::pair<Side, Side>> pairs_;
  std::vector<ChannelBits> compared_;  // by program
};

}  // namespace

void check_sequences(const Job& job, Findings& findings) { SequenceCheck(job, findings).run(); }

}  // namespace stepcast
