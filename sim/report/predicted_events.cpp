#include "sim/report/predicted_events.h"

#include <map>

#include "sim/program/traffic.h"

namespace stepcast {
namespace {

std::string line_of(const ChannelRow& channel) {
  const bool between_stages = channel.joins_stages && channel.kind != ChannelKind::kGroup;
  return between_stages ? channel.report_key + " transfers" : channel.report_line;
}

}  // namespace

std::string wait_tag(const ChannelRow& channel) { return "wait/" + line_of(channel); }
std::string bytes_tag(const ChannelRow& channel) { return "bytes_sent/" + line_of(channel); }

std::vector<EventScalar> predicted_scalars(const Job& job, const Report& report) {
  std::vector<EventScalar> scalars = {{"step_time_s", report.step_time.value()},
                                      {"expected_step_time_s", report.expected_step_time.value()},
                                      {"tokens_per_s", report.tokens_per_s}};
  for (const Share& share : report.idle)
    scalars.push_back({"wait/" + share.name, share.time.value()});
  std::map<std::string, double> sent;
  // Compute the bytes only once per program, because all ranks that run a program send the same
  // amount.
  std::vector<std::vector<double>> by_program(job.programs.size());
  for (Rank rank = 0; rank < job.ranks.size(); ++rank) {
    std::vector<double>& bytes = by_program[job.ranks[rank].program];
    if (bytes.empty()) bytes = bytes_sent(job, rank);
    const std::vector<ChannelRow>& rows = job.programs[job.ranks[rank].program].channels;
    for (std::size_t c = 0; c < rows.size(); ++c)
      if (bytes[c] > 0)
        sent[bytes_tag(rows[c])] += bytes[c] / static_cast<double>(job.ranks.size());
  }
  for (const auto& [tag, bytes] : sent) scalars.push_back({tag, bytes});
  return scalars;
}

}  // namespace stepcast
