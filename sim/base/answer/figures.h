// The figures of an answer, as a tree of typed values. JSON, CSV and tables are views of this tree,
// so a figure is declared once and has the same value in every format.
//
//   Figures job_figures(const Job& job) {
//     return {{"name", job.name},
//             {"start_s", job.start},                  // Seconds, which a table shows as "1.2 s"
//             {"steps", when(job.ends, job.steps)},    // omitted unless the job ends
//             {"run", Figures{{"time_s", job.time}}},  // a nested object
//             step_figures(job.scenario, job.report),  // adds the figures and notes of another
//             list row_name(job.name)};
//   }
//   const std::vector<Figures> rows = list_of(jobs, job_figures);
//   document.table(table_of(rows, {{"name", "job"}, {"run.time_s", "time"}}));
#pragma once

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "sim/base/document/table.h"
#include "sim/base/json_writer.h"
#include "sim/base/messages/note.h"
#include "sim/base/quantity_text.h"

namespace stepcast {

class Figures;
class JsonValue;

/// The value of a figure: null, a boolean, a number, a string, a list or an object. A default
/// Datum and an empty optional are absent, and an object omits them. Copies share their elements.
class Datum {
 public:
  // NOLINTBEGIN(google-explicit-constructor): Lists of figures rely on these conversions.
  Datum() = default;
  Datum(std::nullptr_t) : value_(nullptr) {}
  template <std::integral Number>
  Datum(Number number)
      : value_(std::conditional_t<std::same_as<Number, bool>, bool, std::int64_t>(number)) {}
  Datum(double number) : value_(number) {}
  Datum(std::string text) : value_(std::move(text)) {}
  Datum(std::string_view text) : value_(std::string(text)) {}
  Datum(const char* text) : value_(std::string(text)) {}
  /// Stores the number in the quantity's SI unit. A table formats it with to_text().
  template <typename Dimension, typename Rep>
  Datum(Quantity<Dimension, Rep> quantity) : value_(quantity.value()) {
    using Typed = Quantity<Dimension, Rep>;
    if constexpr (requires { to_text(quantity); })
      format_ = [](double number) { return to_text(Typed(static_cast<Rep>(number))); };
  }
  template <typename Value>
  Datum(const std::optional<Value>& value) : Datum(value ? Datum(*value) : Datum()) {}
  template <typename... Values>
  Datum(const std::variant<Values...>& value)
      : Datum(std::visit([](const auto& one) { return Datum(one); }, value)) {}
  template <typename Value>
  Datum(const std::vector<Value>& values)
      : value_(std::make_shared<const std::vector<Datum>>(values.begin(), values.end())) {}
  Datum(Figures object);
  Datum(const JsonValue& value);
  // NOLINTEND(google-explicit-constructor)

  bool is_absent() const { return std::holds_alternative<std::monostate>(value_); }
  /// These return nothing or null if the value has another type.
  std::optional<double> number() const;
  const Figures* object() const;
  const std::vector<Datum>* list() const;

  /// Formats the value for people, such as "1.43 s". Returns "" for an absent value.
  std::string text() const;
  /// Formats the value for programs, without a unit. The elements of a list are joined by "; ".
  std::string exact_text() const;
  void write(JsonWriter& json) const;

 private:
  std::variant<std::monostate, std::nullptr_t, bool, std::int64_t, double, std::string,
               std::shared_ptr<const std::vector<Datum>>, std::shared_ptr<const Figures>>
      value_;
  std::string (*format_)(double) = nullptr;
};

/// A key, which ends in its unit, and a value.
struct Figure {
  Figure(std::string name, Datum datum) : key(std::move(name)), value(std::move(datum)) {}
  /// Stands for all the figures and notes of `others`, which must be an object or absent.
  template <typename Others>
  requires(std::same_as<Others, Figures> || std::same_as<Others, Datum>)
      // NOLINTNEXTLINE(google-explicit-constructor)
      Figure(Others others)
      : value(std::move(others)) {}

  std::string key;
  Datum value;
};

/// An object: figures in the order in which they were added, and the notes about them.
class Figures {
 public:
  Figures() = default;
  Figures(std::initializer_list<Figure> figures) { add(figures); }

  /// Appends figures. One with an existing key replaces its value, but two objects are merged.
  Figures& add(std::initializer_list<Figure> figures);
  Figures& add(std::string key, Datum value) { return add({{std::move(key), std::move(value)}}); }

  /// Returns the value at `path`, such as "run.time_s". It is absent if there is none.
  Datum at(std::string_view path) const;
  const std::vector<Figure>& all() const { return figures_; }

  std::vector<Note> notes;  ///< An answer repeats the notes of all its objects.
  /// Identifies a row beside its notes. A row with a name also has the figure "warnings".
  std::string name;

 private:
  std::vector<Figure> figures_;
};

/// These return an object without figures, to be listed among those that get the notes or the name.
Figures noted(std::vector<Note> notes);
Figures row_name(std::string name);

/// Returns `value` if `is_present`, and otherwise an absent value. `value` is evaluated either way.
inline Datum when(bool is_present, Datum value) { return is_present ? std::move(value) : Datum(); }
/// Returns `text`, or an absent value if it is empty.
inline Datum unless_empty(std::string text) { return text.empty() ? Datum() : std::move(text); }

/// Returns the result of `convert` for each of `items`.
template <typename Items, typename Convert>
auto list_of(const Items& items, const Convert& convert) {
  std::vector<std::decay_t<decltype(std::invoke(convert, *std::begin(items)))>> list;
  for (const auto& item : items) list.push_back(std::invoke(convert, item));
  return list;
}

/// Returns the value that `write` writes, for the writers of stored formats such as write_plan().
Datum written(const std::function<void(JsonWriter&)>& write);

/// Returns `value` as a JSON document. A short list or object of plain values takes one line.
std::string json_text(const Datum& value);
std::string json_line(const Datum& value);  ///< the same document on one line

/// A column that shows the figure at the path `key`. `format` replaces Datum::text() for numbers.
struct FigureColumn {
  std::string key, title;
  std::function<std::string(double)> format = {};
};

/// Returns a table of `rows`, without the columns for which no row has a value. A missing value is
/// shown as "-", and strings are aligned to the left.
Table table_of(std::span<const Figures> rows, const std::vector<FigureColumn>& columns);

/// Returns `rows` as CSV, with a column for each figure. The figures of a nested object have their
/// paths as titles. Lists of objects are omitted.
std::string csv_text(std::span<const Figures> rows);

}  // namespace stepcast
