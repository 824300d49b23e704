#include "sim/plan/fields/length_fields.h"

#include "sim/base/quantity_text.h"

namespace stepcast {
namespace {

constexpr FieldRow<SequenceLengths> kLogNormalFields[] = {
    field<&SequenceLengths::mean>("mean", "Mean length in tokens")
        .range(1, kLongestSample)
        .required(),
    field<&SequenceLengths::sd>("sd", "Standard deviation").range(0, kLongestSample),
    field<&SequenceLengths::seed>("seed", "Seed of the lengths").range(0, 1e12),
};

/// Parses a JSON list of sample lengths. Reports only the first error, since a list can be long.
std::vector<std::int64_t> read_length_list(const JsonValue& value, Problems& problems) {
  const std::vector<JsonValue> elements = value.elements();
  if (elements.empty() || elements.size() > kMaxListedLengths) {
    problems.add(value.problem(": lists " + with_thousands(static_cast<double>(elements.size())) +
                               " lengths, and must list 1 to " + with_thousands(kMaxListedLengths) +
                               "; a random sample of the data set is enough"));
    return {};
  }
  std::vector<std::int64_t> lengths;
  for (const JsonValue& element : elements) {
    lengths.push_back(element.as_integer().value_or(0));
    if (lengths.back() >= 1 && lengths.back() <= kLongestSample) continue;
    problems.add(element.problem("= " + element.excerpt() +
                                 " must be a whole number of tokens from 1 to " +
                                 with_thousands(kLongestSample)));
    return {};
  }
  return lengths;
}

}  // namespace

void read_lengths(const JsonValue& value, Problems& problems, Training& training) {
  SequenceLengths& lengths = field_access::to_change(training.lengths);
  lengths.mean = 1;
  if (value.is_array()) {
    lengths.listed = read_length_list(value, problems);
  } else if (value.is_object()) {
    Fields fields(value, problems);
    read_fields<SequenceLengths>(kLogNormalFields, fields, problems, lengths);
    fields.finish();
  } else if (!value.is_string()) {
    problems.add(value.problem("= " + value.excerpt() +
                               R"( must be a distribution such as {"mean": 600, "sd": 450}, )"
                               "a list of lengths, or the path of a file"));
  }
}

std::string lengths_json(const Training& training) {
  if (!has_lengths(training)) return "";
  const SequenceLengths& lengths = *training.lengths;
  JsonWriter json;
  if (lengths.listed.empty()) {
    json.begin_object(JsonWriter::Layout::kOneLine);
    write_fields<SequenceLengths>(kLogNormalFields, json, lengths);
    json.end_object();
  } else {
    json.begin_array(JsonWriter::Layout::kOneLine);
    for (const std::int64_t length : lengths.listed) json.value(length);
    json.end_array();
  }
  return json.text();
}

}  // namespace stepcast
