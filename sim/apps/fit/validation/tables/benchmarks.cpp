#include "sim/apps/fit/validation/tables/benchmarks.h"

#include "sim/apps/fit/validation/tables/data_tables.h"

namespace stepcast {

std::optional<Benchmark> find_benchmark(const ThroughputRow& row) {
  for (const CsvCells& known : data_rows("benchmarks")) {
    const std::string framework = known.text("framework");
    if (known.text("published") != row.model || (!framework.empty() && framework != row.framework))
      continue;
    return Benchmark{.model = known.text("model"),
                     .stack = known.text("stack"),
                     .optimizer = known.text("optimizer"),
                     .seq_len = known.integer("seq_len").value_or(1),
                     .longest = known.integer("longest").value_or(0),
                     .mean_of_longest = known.integer("mean_of_longest").value_or(0),
                     .predicted_tokens = known.number("predicted_tokens").value_or(1),
                     .packed = known.integer("packed").value_or(1),
                     .batch_in_tokens = known.flag("batch_in_tokens").value_or(false),
                     .images = known.integer("images").value_or(0),
                     .decoded_by_host = known.flag("decoded_by_host").value_or(false)};
  }
  return std::nullopt;
}

std::string missing_for(const ThroughputRow& row) {
  const CsvCells* const known = find_data_row("unsupported_models", row.model);
  return known ? known->text("needs") : "";
}

}  // namespace stepcast
