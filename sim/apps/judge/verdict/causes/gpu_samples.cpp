#include "sim/apps/judge/verdict/causes/gpu_samples.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <cmath>
#include <map>

#include "sim/base/input/input_file.h"
#include "sim/base/messages/problem_codes.h"
#include "sim/base/numerics/statistics.h"
#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

enum SmiColumn : std::uint8_t {
  kSmiClock,
  kSmiMaxClock,
  kSmiPower,
  kSmiBusy,
  kSmiMemory,
  kSmiColumns
};
constexpr std::array<std::string_view, kSmiColumns> kSmiNames = {
    "clocks.current.sm clocks.sm clocks.current.graphics", "clocks.max.sm clocks.max.graphics",
    "power.draw*", "utilization.gpu", "memory.used"};

using SmiRow = std::array<std::optional<double>, kSmiColumns>;

/// The samples of one GPU, from the first to the last in which it was busy.
class SampledGpu {
 public:
  void add(SmiRow row) {
    // A job that holds much less than its later or earlier memory is starting, or has ended.
    constexpr double kLeastMemoryShare = 0.1;
    const double memory = row[kSmiMemory].value_or(most_memory_);
    if (most_memory_ < kLeastMemoryShare * memory) *this = {};
    most_memory_ = std::max(most_memory_, memory);
    const bool is_busy =
        row[kSmiBusy].value_or(1) > 0 && memory >= kLeastMemoryShare * most_memory_;
    if (!is_busy && !was_busy_) return;
    if (!is_busy) row[kSmiClock].reset();  // An idle GPU lowers its clock.
    for (std::size_t column = 0; column < row.size(); ++column) {
      so_far_[column].sum += row[column].value_or(0);
      so_far_[column].count += row[column] ? 1 : 0;
    }
    was_busy_ = true;
    if (is_busy) until_busy_ = so_far_;
  }
  double most_memory() const { return most_memory_; }
  std::optional<double> mean_of(SmiColumn column) const {
    const auto [sum, count] = until_busy_[column];
    return sum > 0 ? std::optional(sum / count) : std::nullopt;
  }

 private:
  struct Total {
    double sum = 0, count = 0;
  };
  std::array<Total, kSmiColumns> so_far_, until_busy_;
  double most_memory_ = 0;
  bool was_busy_ = false;
};

/// Returns the first word of each cell, which omits units.
std::vector<std::string> smi_cells(std::string_view line) {
  std::vector<std::string> cells = split_at(line, ",");
  for (std::string& cell : cells) {
    const std::vector<std::string> words = split_at(cell, " \t\r");
    cell = words.empty() ? "" : words.front();
    // Messages quote cells, which must not control the terminal.
    std::erase_if(cell, [](unsigned char letter) { return std::iscntrl(letter) != 0; });
  }
  return cells;
}

std::size_t smi_column(std::string_view name) {
  return std::ranges::find_if(kSmiNames,
                              [&](std::string_view names) { return is_listed(name, names); }) -
         kSmiNames.begin();
}

bool is_gpu_samples_header(std::string_view line) {
  return std::ranges::any_of(
      smi_cells(line), [](const std::string& name) { return smi_column(name) < kSmiColumns; });
}

[[noreturn]] void reject_samples(const std::string& path, int line, const std::string& why) {
  throw Error(ErrorKind::kInput,
              {{.file = path,
                .line = line,
                .message = why + "; while the job trains, run " + kGpuSamplesCommand,
                .code = problem_code::kBadValue}});
}

void read_samples_file(const std::string& path, std::map<std::string, SampledGpu>& gpus) {
  ByteStream stream = utf8_stream(InputFile(path).contents());
  std::vector<std::string> header;
  std::string line;
  for (int number = 1; stream.read_line(line); ++number) {
    const std::vector<std::string> cells = smi_cells(line);
    if (is_gpu_samples_header(line)) header = cells;
    if (header.empty())
      reject_samples(path, number, "must begin with the header that names its columns");
    // Stopping nvidia-smi can cut its last line short.
    if (cells == header || cells.size() < header.size()) continue;
    SmiRow row;
    std::string gpu = "GPU";
    for (std::size_t i = 0; i < header.size(); ++i) {
      if (is_one_of(header[i], {"uuid", "index", "pci.bus_id", "serial"})) gpu += " " + cells[i];
      const std::size_t column = smi_column(header[i]);
      if (column == kSmiColumns || is_listed(cells[i], "[* N/A") || cells[i].empty()) continue;
      constexpr double kLargestValue = 1e9;
      const double value = number_of<double>(cells[i]).value_or(-1);
      if (!(value >= 0 && value < kLargestValue))
        reject_samples(path, number,
                       header[i] + " = \"" + cells[i] + "\" must be a number from 0 to 1e9");
      row[column] = value;
    }
    gpus[gpu.append(" in ").append(path)].add(row);
  }
}

}  // namespace

bool begins_gpu_samples(std::string_view line) {
  const auto has_unit = [](const std::string& cell) {
    const std::vector<std::string> words = split_at(cell, " \r");
    return words.size() == 2 && number_of<double>(words[0]) &&
           is_one_of(words[1], {"%", "MiB", "MHz", "W"});
  };
  return is_gpu_samples_header(line) || std::ranges::count_if(split_at(line, ","), has_unit) > 1;
}

void add_gpu_samples(const std::vector<std::string>& paths, const MeasuredRun& run,
                     std::vector<SymptomReading>& readings) {
  std::map<std::string, SampledGpu> named;
  for (const std::string& path : paths) read_samples_file(path, named);
  // A node may have more GPUs than the job uses, such as one for a display. The fullest count.
  std::vector<std::pair<std::string, SampledGpu>> gpus(named.begin(), named.end());
  std::ranges::stable_sort(gpus, std::greater(), [](const auto& entry) {
    const SampledGpu& gpu = entry.second;
    return std::array{gpu.mean_of(kSmiMemory), gpu.mean_of(kSmiBusy), gpu.mean_of(kSmiPower)};
  });
  gpus.resize(std::min(gpus.size(), static_cast<std::size_t>(run.scenario.num_gpus)));
  const auto by_gpu = [&](SmiColumn column) {
    std::vector<double> means;
    for (const auto& [name, gpu] : gpus)
      if (const auto value = gpu.mean_of(column)) means.push_back(*value);
    std::ranges::sort(means);
    return means;
  };
  const std::size_t earlier = readings.size();
  const auto add = [&](const Symptom& symptom, double value, double coverage = 1) {
    readings.push_back({&symptom, value, paths.front(), coverage});
  };
  if (const auto clocks = by_gpu(kSmiClock); !clocks.empty()) {
    const double usual = clocks[clocks.size() / 2];
    if (const auto limits = by_gpu(kSmiMaxClock); !limits.empty())
      add(symptoms::kClock, usual / median(limits));
    if (clocks.size() > 1) {
      add(symptoms::kSlowestClock, clocks.front() / usual,
          std::min(static_cast<double>(clocks.size()) / run.report.regime.gpus, 1.0));
      for (const auto& [name, gpu] : gpus)
        if (gpu.mean_of(kSmiClock) == clocks.front()) readings.back().slowest = name;
    }
  }
  if (const auto busy = by_gpu(kSmiBusy); !busy.empty())
    add(symptoms::kUtilization, mean(busy) / 100);
  if (const auto power = by_gpu(kSmiPower); !power.empty())
    add(symptoms::kPower,
        mean(power) / power_limit_of(run.scenario.topology.device, run.scenario.stack).value());
  if (!by_gpu(kSmiMemory).empty() && run.report.facts->has_memory)
    add(symptoms::kDeviceMemory, gpus.front().second.most_memory() * (1 << 20));
  if (readings.size() == earlier)
    reject_samples(paths.front(), 0, "has no usable sample of a busy GPU");
}

}  // namespace stepcast
