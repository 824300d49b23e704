// Reports which keys, types and ranges the JSON parsers request from Fields (json_fields.h). The
// randomized test discovers the fields of a scenario and their valid values in this way, so it
// needs no list of them.
#pragma once

#include <functional>
#include <utility>

#include "sim/base/json_fields.h"

namespace stepcast {

/// A parser's request for one key of a JSON object, with the expected type and valid values. Its
/// non-owning members, such as `key`, are valid only until the FieldWatch listener returns.
struct FieldRequest {
  enum class Type : std::uint8_t {
    kUntyped,  ///< requested with Fields::has() or child(), which specify no type
    kInteger,
    kNumber,
    kBoolean,
    kText,
    kChoice,
    kQuantity,
  };
  std::string_view key = {};
  Type type = Type::kUntyped;
  IntegerRange integers = {};                      ///< valid range, for kInteger
  NumberRange numbers = {};                        ///< valid range, for kNumber
  std::span<const std::string_view> choices = {};  ///< valid names, for kChoice
};

/// A scoped observer of JSON parsing. While it exists, its listener is called for every key that a
/// parser on this thread requests, with the JSON object that is being read.
class FieldWatch {
 public:
  using Listener = std::function<void(const JsonValue& object, const FieldRequest& request)>;

  explicit FieldWatch(Listener listener)
      : listener_(std::move(listener)), outer_(std::exchange(current(), this)) {}
  ~FieldWatch() { current() = outer_; }
  FieldWatch(const FieldWatch&) = delete;
  FieldWatch& operator=(const FieldWatch&) = delete;

  static void report(const JsonValue& object, const FieldRequest& request) {
    if (const FieldWatch* const watch = current()) watch->listener_(object, request);
  }

 private:
  static FieldWatch*& current() {
    thread_local FieldWatch* watch = nullptr;
    return watch;
  }

  Listener listener_;
  FieldWatch* outer_;
};

}  // namespace stepcast
