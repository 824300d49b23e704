#include "sim/apps/fit/validation/tables/operator_rows.h"

#include <algorithm>
#include <map>

#include "sim/base/json_document.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/capture/recorded_kernels.h"

namespace stepcast {
namespace {

std::vector<JsonValue> list_in(const CsvCells& cells, const std::string& column) {
  const std::string text = cells.text(column);
  return parse_json(text.empty() ? "[]" : text, column).root().elements();
}

const JsonValue& list_item(const std::vector<JsonValue>& list, std::size_t index) {
  if (index >= list.size())
    throw Error(ErrorKind::kInput, "a tensor lacks its dtype, shape or layout");
  return list[index];
}

/// Returns the bytes per element of a PyTorch dtype: 2 for "bfloat16", and 1 for "bool" and
/// "float8_e4m3fn".
double bytes_of_dtype_word(const std::string& word) {
  const std::size_t digits = word.find_first_of("123456789");
  return digits == std::string::npos ? 1 : std::max(std::strtod(&word[digits], nullptr) / 8, 1.0);
}

/// Formats a tensor in the syntax of a capture record: " storage:dtype:shape:bytes[:layout]".
/// `strides` may be empty.
std::string tensor_word(std::size_t storage, const JsonValue& dtype, const JsonValue& shape,
                        const JsonValue& layout, const std::vector<JsonValue>& strides) {
  const std::string type = dtype.as_string().value_or(""), order = layout.as_string().value_or("");
  double bytes = bytes_of_dtype_word(type);
  std::string sizes;
  for (std::size_t dim = 0; const JsonValue& size : shape.elements()) {
    sizes += (dim > 0 ? "x" : "") + size.excerpt();
    if (dim >= strides.size() || strides[dim].as_integer() != 0)
      bytes *= size.as_number().value_or(0);
    ++dim;
  }
  return printed(" %zu:%s:%s:%.0f", storage, type.c_str(), sizes.c_str(), bytes) +
         (order.empty() ? "" : ":" + order);
}

/// Converts the integer and boolean operator arguments in the JSON object `text` to the syntax of a
/// capture record, such as " key=1,2".
std::string argument_words(const std::string& text) {
  const JsonValue arguments = parse_json(text.empty() ? "{}" : text, "arguments").root();
  std::string words;
  for (const std::string& key : arguments.keys()) {
    const JsonValue value = *arguments.member(key);
    std::string list;
    for (const JsonValue& item : value.is_array() ? value.elements() : std::vector{value})
      if (item.is_boolean() || item.as_integer())
        list += (list.empty() ? "=" : ",") +
                std::to_string(item.as_integer().value_or(item.as_boolean() == true ? 1 : 0));
    if (!list.empty()) words.append(" ").append(key).append(list);
  }
  return words;
}

/// Converts one row of a table of operator timings to a capture record whose step runs only that
/// operator. The operator's time is then predicted by the same code as for a captured script.
std::string record_of_row(const CsvCells& cells, const Device& device) {
  const auto shapes = list_in(cells, "input_shapes"), dtypes = list_in(cells, "input_dtypes");
  const auto layouts = list_in(cells, "input_layouts"), strides = list_in(cells, "input_strides");
  std::string tensors;
  std::size_t storages = 0;
  for (std::size_t i = 0; i < shapes.size(); ++i)
    tensors += tensor_word(++storages, list_item(dtypes, i), shapes[i], list_item(layouts, i),
                           i < strides.size() ? strides[i].elements() : std::vector<JsonValue>());
  tensors += " >";
  const std::size_t overwritten = cells.text("operator").ends_with('_') ? shapes.size() : 0;
  for (const JsonValue& output : list_in(cells, "outputs")) {
    const std::vector<JsonValue> parts = output.elements();
    tensors += tensor_word(++storages - overwritten, list_item(parts, 0), list_item(parts, 1),
                           list_item(parts, 2), {});
  }
  const char* const tf32 = cells.flag("tf32") == true ? "true" : "false";
  std::string record = printed(
      "stepcast-capture 1\n"
      R"(rank {"rank": 0, "ranks": 1, "generation": "%s", "parameters": 1, )"
      R"("trainable_parameters": 1, "samples": 1, "tokens": 0, "seq_len": 0, "tf32_matmul": %s, )"
      R"("tf32_convolution": %s, "expandable_segments": false})"
      "\n",
      device.generation.c_str(), tf32, tf32);
  record += "text " + cells.text("operator") + "\n";
  for (std::size_t storage = 1; storage <= storages; ++storage)
    record += printed("alloc %zu 1 0 parameters 0 0 0\n", storage);
  return record + "predicted\nop 1 0 " +
         (cells.text("phase") == "backward" ? "backward" : "forward") + " 0" + tensors +
         argument_words(cells.text("arguments")) + "\nstep\n";
}

OperatorRow operator_row(const CsvCells& cells, const Device& device) {
  OperatorRow row{.source = cells.text("source"),
                  .run = cells.text("run"),
                  .family = cells.text("family"),
                  .device = device,
                  .is_traced = cells.text("method").starts_with("trace"),
                  .is_disturbed = cells.number("beside_collective") > 0.5,
                  .count = cells.number("count").value_or(1),
                  .time = Seconds(cells.number("device_us").value_or(0) / 1e6)};
  if (row.time <= Seconds(0) || row.count <= 0)
    throw Error(ErrorKind::kInput, "device_us and count must be positive");
  const Record record = parse_record(record_of_row(cells, device), "its record");
  const TimedOperators none;
  RecordedKernels kernels(record.ranks.front(), none);
  for (const StepEntry& entry : record.ranks.front().step)
    if (const auto* op = std::get_if<RecordedOperator>(&entry))
      row.kernels = kernels.launched(*op).kernels;
  return row;
}

}  // namespace

std::vector<OperatorRow> read_operator_rows(const CsvTable& table, const Library& library) {
  constexpr std::string_view kNeeded[] = {"source",        "run",          "device",
                                          "operator",      "input_shapes", "input_dtypes",
                                          "input_layouts", "outputs",      "device_us"};
  if (const auto missing = table.missing_columns(kNeeded); !missing.empty())
    throw Error(
        ErrorKind::kInput,
        {{.file = table.file,
          .line = table.header_line,
          .message = "has no column " + missing.front() +
                     ", which a table of operators needs (tools/manual/measurement-tables.md)"}});
  std::map<std::string, Device> devices;
  std::vector<OperatorRow> rows;
  for (const CsvRecord& line : table.records) try {
      const CsvCells cells(table, line);
      const auto [known, is_new] = devices.try_emplace(cells.text("device"));
      if (is_new) known->second = load_device(known->first, library);
      if (!cells.text("outputs").empty() &&
          !is_listed(cells.text("operator"), "host_to_device device_to_host") &&
          find_generation(known->second.generation).lowest_capability > 0)
        rows.push_back(operator_row(cells, known->second));
    } catch (const Error& error) {
      throw Error(error.kind(), {{.file = table.file, .line = line.line, .message = error.what()}});
    }
  return rows;
}

}  // namespace stepcast
