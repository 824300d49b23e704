#include "sim/apps/fit/validation/tables/throughput_row.h"

#include <algorithm>

namespace stepcast {

ThroughputRow read_throughput_row(const CsvTable& table, const CsvRecord& record) {
  const CsvCells cells(table, record);
  ThroughputRow row;
  row.id = cells.text("id");
  row.kind = cells.text("kind");
  row.quality = cells.text("quality");
  row.framework = cells.text("framework");
  row.cluster = cells.text("cluster");
  row.source = cells.text("source");
  row.num_gpus = cells.integer("n_gpus").value_or(0);
  row.model = cells.text("model");
  row.seq_len = cells.integer("seq_len");
  row.micro_batch_size = cells.integer("micro_batch_size");
  row.global_batch_size = cells.integer("global_batch_size");
  row.precision = cells.keyword("precision");
  row.samples_per_s = cells.number("samples_per_s").value_or(0);
  row.sample_unit = cells.keyword("sample_unit");
  if (row.samples_per_s <= 0)
    throw Error(ErrorKind::kInput, {Problem{.file = table.file,
                                            .line = record.line,
                                            .path = "samples_per_s",
                                            .message = "= \"" + cells.text("samples_per_s") +
                                                       "\" must be a positive number"}});
  return row;
}

std::string scaling_group_of(const ThroughputRow& row) {
  const std::string batch = std::to_string(row.micro_batch_size.value_or(
      row.global_batch_size.value_or(0) / std::max<std::int64_t>(row.num_gpus, 1)));
  std::string group;
  for (const std::string& part : {row.framework, row.model, row.cluster, row.precision, batch})
    group += part + "|";
  return group + std::to_string(row.seq_len.value_or(0));
}

}  // namespace stepcast
