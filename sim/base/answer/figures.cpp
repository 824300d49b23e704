#include "sim/base/answer/figures.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>

#include "sim/base/csv/csv_line.h"
#include "sim/base/json_document.h"

namespace stepcast {
namespace {

bool is_plain(const Datum& value) { return value.object() == nullptr && value.list() == nullptr; }

/// Returns the layout of a list or an object with `values`.
JsonWriter::Layout layout_of(const auto& values, auto datum_of) {
  constexpr std::size_t kMostOnOneLine = 8;
  return values.size() <= kMostOnOneLine && std::ranges::all_of(values, is_plain, datum_of)
             ? JsonWriter::Layout::kOneLine
             : JsonWriter::Layout::kPretty;
}

void write_object(JsonWriter& json, const Figures& object) {
  for (const Figure& figure : object.all()) {
    json.key(figure.key);
    figure.value.write(json);
  }
  json.end_object();
}

/// Calls `visit` with the path and the value of each figure that fits in a cell.
void for_each_cell(const Figures& object, const std::string& prefix,
                   const std::function<void(const std::string&, const Datum&)>& visit) {
  for (const Figure& figure : object.all()) {
    const std::vector<Datum>* const list = figure.value.list();
    if (const Figures* const inner = figure.value.object())
      for_each_cell(*inner, prefix + figure.key + ".", visit);
    else if (list == nullptr || std::ranges::all_of(*list, is_plain))
      visit(prefix + figure.key, figure.value);
  }
}

}  // namespace

Datum::Datum(Figures object) : value_(std::make_shared<const Figures>(std::move(object))) {}

Datum::Datum(const JsonValue& value) : value_(nullptr) {
  if (value.is_object()) {
    Figures members;
    for (const std::string& key : value.keys()) members.add(key, *value.member(key));
    *this = std::move(members);
  } else if (value.is_array()) {
    *this = value.elements();
  } else if (const auto string = value.as_string()) {
    value_ = *string;
  } else if (const auto truth = value.as_boolean()) {
    value_ = *truth;
  } else if (const auto integer = value.as_integer()) {
    value_ = *integer;
  } else if (const auto real = value.as_number()) {
    value_ = *real;
  }
}

std::optional<double> Datum::number() const {
  if (const auto* const integer = std::get_if<std::int64_t>(&value_))
    return static_cast<double>(*integer);
  const auto* const real = std::get_if<double>(&value_);
  return real != nullptr ? std::optional(*real) : std::nullopt;
}

const Figures* Datum::object() const {
  const auto* const found = std::get_if<std::shared_ptr<const Figures>>(&value_);
  return found != nullptr ? found->get() : nullptr;
}

const std::vector<Datum>* Datum::list() const {
  const auto* const found = std::get_if<std::shared_ptr<const std::vector<Datum>>>(&value_);
  return found != nullptr ? found->get() : nullptr;
}

std::string Datum::text() const {
  if (format_ != nullptr) return format_(*number());
  if (const auto* const truth = std::get_if<bool>(&value_)) return *truth ? "yes" : "no";
  const auto* const real = std::get_if<double>(&value_);
  return real != nullptr ? number_text(*real, 4) : exact_text();
}

std::string Datum::exact_text() const {
  if (const auto* const string = std::get_if<std::string>(&value_)) return *string;
  if (const auto* const truth = std::get_if<bool>(&value_)) return *truth ? "true" : "false";
  if (const auto* const integer = std::get_if<std::int64_t>(&value_))
    return std::to_string(*integer);
  if (const auto* const real = std::get_if<double>(&value_)) return number_text(*real);
  if (list() == nullptr) return "";
  return fmt::format("{}", fmt::join(list_of(*list(), &Datum::exact_text), "; "));
}

void Datum::write(JsonWriter& json) const {
  if (const Figures* const members = object()) {
    json.begin_object(layout_of(members->all(), &Figure::value));
    return write_object(json, *members);
  }
  if (const std::vector<Datum>* const elements = list()) {
    json.begin_array(layout_of(*elements, std::identity()));
    for (const Datum& element : *elements) element.write(json);
    return json.end_array();
  }
  std::visit(
      [&](const auto& plain) {
        if constexpr (!std::is_null_pointer_v<std::decay_t<decltype(plain)>> &&
                      requires { json.value(plain); })
          json.value(plain);
        else
          json.null();
      },
      value_);
}

Figures& Figures::add(std::initializer_list<Figure> figures) {
  for (const Figure& figure : figures) {
    const Figures* const inner = figure.value.object();
    if (figure.key.empty() && inner != nullptr) {
      for (const Figure& member : inner->all()) add({member});
      notes.insert(notes.end(), inner->notes.begin(), inner->notes.end());
      if (!inner->name.empty()) name = inner->name;
    } else if (!figure.value.is_absent()) {
      const auto old = std::ranges::find(figures_, figure.key, &Figure::key);
      if (old == figures_.end())
        figures_.push_back(figure);
      else if (inner != nullptr && old->value.object() != nullptr)
        old->value = Figures{old->value, figure.value};
      else
        old->value = figure.value;
    }
  }
  return *this;
}

Datum Figures::at(std::string_view path) const {
  for (const Figure& figure : figures_) {
    if (figure.key == path) return figure.value;
    // A key may contain points itself, as the path of a scenario's field does.
    if (figure.value.object() != nullptr && path.starts_with(figure.key + "."))
      return figure.value.object()->at(path.substr(figure.key.size() + 1));
  }
  return {};
}

Figures noted(std::vector<Note> notes) {
  Figures figures;
  figures.notes = std::move(notes);
  return figures;
}

Figures row_name(std::string name) {
  Figures figures;
  figures.name = std::move(name);
  return figures;
}

Datum written(const std::function<void(JsonWriter&)>& write) {
  JsonWriter json(JsonWriter::Layout::kOneLine);
  write(json);
  return parse_json(json.text(), "").root();
}

std::string json_text(const Datum& value) {
  JsonWriter json;
  if (value.object() == nullptr) {
    value.write(json);
  } else {
    json.begin_object();
    write_object(json, *value.object());
  }
  return json.text();
}

std::string json_line(const Datum& value) {
  JsonWriter json(JsonWriter::Layout::kOneLine);
  value.write(json);
  return json.text();
}

Table table_of(std::span<const Figures> rows, const std::vector<FigureColumn>& columns) {
  Table table{.columns = {}, .rows = std::vector<Table::Row>(rows.size())};
  for (const FigureColumn& column : columns) {
    const std::vector<Datum> values =
        list_of(rows, [&](const Figures& row) { return row.at(column.key); });
    if (std::ranges::all_of(values, &Datum::is_absent)) continue;
    table.columns.emplace_back(column.title).is_text =
        std::ranges::none_of(values, [](const Datum& value) { return value.number().has_value(); });
    for (std::size_t row = 0; row < rows.size(); ++row) {
      const Datum& value = values[row];
      table.rows[row].cells.push_back(value.is_absent() ? "-"
                                      : column.format && value.number()
                                          ? column.format(*value.number())
                                          : value.text());
    }
  }
  return table;
}

std::string csv_text(std::span<const Figures> rows) {
  std::vector<std::string> titles;
  std::map<std::string, std::size_t> columns;
  std::vector<std::vector<std::string>> lines;
  for (const Figures& row : rows) {
    std::vector<std::string>& cells = lines.emplace_back();
    for_each_cell(row, "", [&](const std::string& path, const Datum& value) {
      const auto [column, is_new] = columns.try_emplace(path, titles.size());
      if (is_new) titles.push_back(path);
      cells.resize(titles.size());
      cells[column->second] = value.exact_text();
    });
  }
  std::string text = csv_line(titles);
  for (std::vector<std::string>& cells : lines) {
    cells.resize(titles.size());
    text += csv_line(cells);
  }
  return text;
}

}  // namespace stepcast
