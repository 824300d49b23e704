#include "sim/apps/interop/importers/versions/releases.h"

#include <algorithm>
#include <cstdlib>

#include "sim/base/embedded_file.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"

namespace stepcast {
namespace {

using enum Package;

struct ChangeRow {
  Change change;
  Package package;
  Version since;
  ReleaseMonth month;
};

/// The changes in the order of their dates, which are those of the packages' tags.
constexpr ChangeRow kChanges[] = {
    {Change::kLongerCutoff, kLlamaFactory, {0, 9, 1}, 202411},
    {Change::kLabelsShifted, kTransformers, {4, 49}, 202502},
    {Change::kSwiftAccumulation, kMsSwift, {3, 2, 2}, 202503},
    {Change::kAxolotlLoraKernels, kAxolotl, {0, 10}, 202506},
    {Change::kTrlBf16, kTrl, {0, 19}, 202506},
    {Change::kPackedMask, kTransformers, {4, 53}, 202506},
    {Change::kFusedAdamw, kTransformers, {4, 55}, 202508},
    {Change::kTrlCheckpointing, kTrl, {0, 22}, 202508},
    {Change::kLigerChunkGradient, kLiger, {0, 6, 2}, 202508},
    {Change::kTrlKeepsDtype, kTrl, {0, 25}, 202511},
    {Change::kAxolotlQuantizesByAdapter, kAxolotl, {0, 13}, 202511},
    {Change::kTransformers5, kTransformers, {5, 0}, 202601},
    {Change::kTrlDpoRewritten, kTrl, {0, 29}, 202602},
    {Change::kAxolotlKernelDropout, kAxolotl, {0, 16}, 202604},
    {Change::kChunkedNll, kTrl, {1, 7}, 202606},
    {Change::kZero3KeepsDtypes, kDeepspeed, {0, 19, 2}, 202606},
    {Change::kPinnedOffload, kDeepspeed, {0, 19, 5}, 202608},
    {Change::kLigerEvaluation, kTransformers, {5, 15}, 202608},
    {Change::kAxolotlFsdp2, kAxolotl, {0, 20}, 202609},
    {Change::kTrlFusedHead, kTrl, {1, 15}, 202610},
};

/// Further releases of each package, enough to place any other between two rows of kChanges. A
/// version has the month of the last row of either table that is not newer.
constexpr EmbeddedFile kReleaseDates[] = {
#include "release_dates.inc"
};

struct RemovedKey {
  std::string_view keys;
  ReleaseMonth usual;  ///< the last month in which new configurations usually had the keys
  ReleaseMonth last;   ///< the last month before their removal
};

/// The oldest come first. TRL replaced max_seq_length in 0.16 and removed it in 0.20. Transformers
/// replaced evaluation_strategy in 4.41, and removed the last row's keys in 5.0; for those, the
/// defaults that Transformers 4 had for most of its time apply.
constexpr RemovedKey kRemovedKeys[] = {
    {"evaluation_strategy", 202405, 202507},
    {"max_seq_length", 202503, 202507},
    {"overwrite_output_dir fsdp_transformer_layer_cls_to_wrap", 202507, 202512},
};

/// The month of a run that nothing dates. TRL 1.15 saves much memory, which no capture confirms
/// yet, so a run must show that it has this release.
constexpr ReleaseMonth kUsualMonth = 202609;

/// The packages of one environment are assumed to be released within this many months.
constexpr int kMonthsOfEnvironment = 6;

int month_count(ReleaseMonth month) { return month / 100 * 12 + month % 100 - 1; }

ReleaseMonth months_after(ReleaseMonth month, int months) {
  const int count = month_count(month) + months;
  return count / 12 * 100 + count % 12 + 1;
}

ReleaseMonth month_of(Package package, Version version) {
  ReleaseMonth month = 0;
  const auto releases = kReleaseDates[0].parsed().member(names_of(package).title);
  for (const JsonValue& row : releases ? releases->elements() : std::vector<JsonValue>()) {
    const auto at = [&](std::size_t i) {
      return static_cast<int>(row.elements().at(i).as_integer().value_or(0));
    };
    if (Version{at(1), at(2), at(3)} <= version) month = at(0);
  }
  for (const ChangeRow& row : kChanges)
    if (row.package == package && row.since <= version) month = std::max(month, row.month);
  return month;
}

}  // namespace

Releases::Releases(PackageVersions versions, const FlagList& config, bool keeps_old_keys)
    : versions_(std::move(versions)) {
  versions_.erase(versions_.lower_bound(Package::kTorch), versions_.end());
  for (const auto& [package, version] : versions_)
    month_ = std::max(month_.value_or(0), month_of(package, version));
  if (month_) {
    earliest_ = months_after(*month_, -kMonthsOfEnvironment);
    latest_ = months_after(*month_, kMonthsOfEnvironment);
    return;
  }
  for (const RemovedKey& removed : kRemovedKeys) {
    const Flag* const flag = config.peek(removed.keys);
    if (flag == nullptr || (keeps_old_keys && flag->name != "evaluation_strategy")) continue;
    month_ = removed.usual;
    latest_ = removed.last;
    old_key_ = flag->name;
    return;
  }
}

bool Releases::has(Change change) const {
  const ChangeRow& row = *std::ranges::find(kChanges, change, &ChangeRow::change);
  if (const auto stated = versions_.find(row.package); stated != versions_.end())
    return stated->second >= row.since;
  if (num_changes_) return &row < kChanges + *num_changes_;
  return month_.value_or(kUsualMonth) >= row.month;
}

bool Releases::is_stated_before(Change change) const {
  return versions_.contains(std::ranges::find(kChanges, change, &ChangeRow::change)->package) &&
         !has(change);
}

std::optional<Note> Releases::note() const {
  if (!month_) return std::nullopt;
  const std::string date = printed("%d-%02d", *month_ / 100, *month_ % 100);
  if (versions_.empty())
    return assumption_note("earlier_releases",
                           "the defaults are those of the releases of " + date +
                               ", because later ones lack " + old_key_ +
                               "; --versions gives the real ones",
                           {{"month", date}, {"setting", old_key_}}, "--versions");
  return assumption_note("stated_releases",
                         "the defaults are those of " + versions_text(versions_) +
                             ", and for other packages those of " + date,
                         {{"month", date}, {"versions", versions_text(versions_)}}, "--versions");
}

std::vector<Releases> Releases::alternatives() const {
  std::vector<Releases> earlier, later;
  for (const ChangeRow& row : kChanges) {
    if (versions_.contains(row.package)) continue;
    const bool is_earlier = has(row.change);
    const ReleaseMonth month = is_earlier ? months_after(row.month, -1) : row.month;
    if (month < earliest_ || month > latest_) continue;
    Releases& other = (is_earlier ? earlier : later).emplace_back(*this);
    other.num_changes_ = static_cast<std::size_t>(&row - kChanges) + (is_earlier ? 0 : 1);
    other.label_ =
        std::string(names_of(row.package).title) +
        (is_earlier ? " before " + row.since.text() : " " + row.since.text() + " or later");
  }
  later.insert(later.end(), earlier.rbegin(), earlier.rend());
  return later;
}

}  // namespace stepcast
