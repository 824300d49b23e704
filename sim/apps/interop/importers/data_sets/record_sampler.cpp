#include "sim/apps/interop/importers/data_sets/record_sampler.h"

namespace stepcast {

void RecordSampler::Stratum::add(std::uint64_t key, std::int64_t number, const JsonRecord& record) {
  // Limit the total size of the kept records to bound the tokenization time. A dataset with long
  // records therefore gets a smaller sample.
  constexpr std::size_t kMaxBytes = std::size_t{32} << 20;
  if (key >= limit) return;
  kept.emplace(key, Numbered{number, record});
  bytes += record.text.size();
  while (kept.size() > most || (bytes > kMaxBytes && kept.size() > least)) {
    const auto last = std::prev(kept.end());
    limit = last->first;
    bytes -= last->second.second.text.size();
    kept.erase(last);
  }
}

void RecordSampler::add(const JsonRecord& record) {
  random_.add(keys_(), total_, record);
  longest_.add(
      static_cast<std::uint64_t>(std::numeric_limits<std::int64_t>::max() - record.text_bytes),
      total_, record);
  ++total_;
}

std::vector<JsonRecord> RecordSampler::take() && {
  std::map<std::int64_t, JsonRecord> ordered;
  for (auto& [key, numbered] : longest_.kept) ordered.insert(std::move(numbered));
  std::erase_if(random_.kept,
                [&](const auto& entry) { return ordered.contains(entry.second.first); });
  const auto others = static_cast<double>(total_ - std::ssize(ordered));
  for (auto& [key, numbered] : random_.kept) {
    numbered.second.weight = others / static_cast<double>(random_.kept.size());
    ordered.insert(std::move(numbered));
  }
  std::vector<JsonRecord> records;
  for (auto& [number, record] : ordered) records.push_back(std::move(record));
  return records;
}

}  // namespace stepcast
