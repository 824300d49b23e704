// What a calibration prints.
#include "sim/apps/fit/calibration/collective_calibration.h"
#include "sim/base/document/table.h"
#include "sim/base/json_list.h"
#include "sim/base/json_writer.h"
#include "sim/base/messages/message_json.h"
#include "sim/base/numerics/statistics.h"
#include "sim/base/printed.h"
#include "sim/base/text/text_wrap.h"

namespace stepcast {
namespace {

struct CalibrationLine {
  std::string size;
  std::vector<double> before, fitted, corrected;
};

std::vector<CalibrationLine> lines_of(const Calibration& calibration) {
  std::vector<CalibrationLine> lines;
  for (const std::int64_t size : {1 << 20, 8 << 10, 1})
    lines.push_back({std::string(size_class(size)), {}, {}, {}});
  for (const CalibratedSample& fitted : calibration.samples)
    for (CalibrationLine& line : lines) {
      if (line.size != size_class(fitted.sample->row.size)) continue;
      const double measured = fitted.sample->measured_s();
      line.before.push_back(fitted.before_s / measured - 1);
      line.fitted.push_back(fitted.fitted_s / measured - 1);
      line.corrected.push_back(fitted.corrected_s / measured - 1);
    }
  std::erase_if(lines, [](const CalibrationLine& line) { return line.before.empty(); });
  return lines;
}

}  // namespace

std::string to_table(const Calibration& calibration) {
  const auto median = [](const auto& errors) {
    return printed("%.1f", 100 * summarize(errors).median_abs);
  };
  Table errors{
      .columns = {text_column("size"), "points", "shipped", "fitted", "corrected", "shipped bias"},
      .indent = 0};
  for (const CalibrationLine& line : lines_of(calibration))
    errors.add({line.size, std::to_string(line.before.size()), median(line.before),
                median(line.fitted), median(line.corrected),
                printed("%+.1f", 100 * summarize(line.before).bias)});
  std::string text =
      "median absolute errors in percent; a negative bias means that the machine is slower\n" +
      to_text(errors);
  for (const Note& note : calibration.notes) text += "note: " + wrap_text(note.text, 6);
  Table parameters{.columns = {text_column("parameter"), "shipped", "fitted", "+- %"}, .indent = 0};
  for (const CalibratedParameter& parameter : calibration.parameters)
    parameters.add({parameter.name, printed("%.4g", parameter.before),
                    printed("%.4g", parameter.value), printed("%.0f", 100 * parameter.sigma)});
  return text + "\n" + to_text(parameters);
}

std::string to_json(const Calibration& calibration) {
  JsonWriter json;
  json.begin_object();
  json.member("network_profile", calibration.profile.name);
  json.key("groups");
  json.begin_array();
  for (const CalibrationLine& line : lines_of(calibration)) {
    json.begin_object(JsonWriter::Layout::kOneLine);
    json.member("size", line.size);
    json.member("points", static_cast<std::int64_t>(line.before.size()));
    json.member("shipped_median_abs", summarize(line.before).median_abs);
    json.member("shipped_bias", summarize(line.before).bias);
    json.member("fitted_median_abs", summarize(line.fitted).median_abs);
    json.member("corrected_median_abs", summarize(line.corrected).median_abs);
    json.end_object();
  }
  json.end_array();
  json.key("parameters");
  json.begin_array();
  for (const CalibratedParameter& parameter : calibration.parameters) {
    json.begin_object(JsonWriter::Layout::kOneLine);
    json.member("name", parameter.name);
    json.member("shipped", parameter.before);
    json.member("fitted", parameter.value);
    json.member("log_sigma", parameter.sigma);
    json.end_object();
  }
  json.end_array();
  json.key("results");
  json.begin_array();
  for (const CalibratedSample& sample : calibration.samples) {
    json.begin_object(JsonWriter::Layout::kOneLine);
    json.member("id", sample.sample->id);
    json.member("size_bytes", sample.sample->row.size);
    json.member("measured_s", sample.sample->measured_s());
    json.member("shipped_s", sample.before_s);
    json.member("fitted_s", sample.fitted_s);
    json.member("corrected_s", sample.corrected_s);
    json.end_object();
  }
  json.end_array();
  write_list(json, "notes", note_texts(calibration.notes));
  write_list(json, "warnings", note_texts(calibration.warnings));
  write_coded_notes(json, "coded_notes", calibration.warnings);
  json.end_object();
  return json.text();
}

}  // namespace stepcast
