#include "sim/report/traffic_csv.h"

#include <vector>

#include "sim/base/csv/csv_line.h"
#include "sim/base/quantity_text.h"

namespace stepcast {
namespace {

/// Prints terabytes without an exponent, and hides the rounding errors of sums.
constexpr int kDigitsOfBytes = 14;

std::string traffic_header(std::vector<std::string> cells) {
  cells.insert(cells.end(), {"bytes", "operations", "duration_s", "wait_s"});
  return csv_line(cells);
}

std::string traffic_row(std::vector<std::string> cells, const TrafficSums& sums) {
  cells.insert(cells.end(), {number_text(sums.bytes, kDigitsOfBytes), number_text(sums.operations),
                             number_text(sums.seconds, 6), number_text(sums.waited, 6)});
  return csv_line(cells);
}

}  // namespace

std::string links_csv(const Traffic& traffic, Seconds step_time) {
  std::string text = traffic_header(
      {"source", "destination", "cable", "kind", "bandwidth_bytes_per_s", "utilization"});
  for (const auto& [from, to, cable, link, sums] : traffic.links) {
    const double bandwidth = link.capacity.value();
    const double utilization = sums.bytes > 0 ? sums.bytes / bandwidth / step_time.value() : 0;
    text += traffic_row({from, to, std::to_string(cable), std::string(name_of(link.kind)),
                         number_text(bandwidth, kDigitsOfBytes), number_text(utilization, 6)},
                        sums);
  }
  return text;
}

std::string flows_csv(const Traffic& traffic) {
  std::string text = traffic_header({"source", "destination", "purpose", "operation", "algorithm"});
  for (const auto& [key, sums] : traffic.flows)
    text += traffic_row({traffic.hosts[key.from], traffic.hosts[key.to], key.purpose,
                         std::string(key.operation), std::string(key.algorithm)},
                        sums);
  return text;
}

}  // namespace stepcast
