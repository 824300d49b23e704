// Tells the code that writes a sentence who will read it. Most sentences are the same for everyone.
// One that gives advice about the command line states its other wording where it is written, so
// that no page has to recognize and rewrite it.
#pragma once

#include <string>
#include <utility>

namespace stepcast {

struct Audience {
  /// The reader has only the report of a purchase, and knows no flags or fields.
  bool is_buyer = false;
  /// The reader uses the form of `stepcast serve`. The page shows a flag as its control's label.
  bool has_form = false;
};

/// The audience of this thread's sentences. By default, it uses the command line.
inline thread_local Audience audience;

/// Addresses a buyer until the end of the scope.
class BuyerScope {
 public:
  BuyerScope() : was_buyer_(std::exchange(audience.is_buyer, true)) {}
  ~BuyerScope() { audience.is_buyer = was_buyer_; }
  BuyerScope(const BuyerScope&) = delete;
  BuyerScope& operator=(const BuyerScope&) = delete;

 private:
  bool was_buyer_;
};

/// These two functions return the wording for the current audience.
std::string or_for_buyer(std::string usual, std::string for_buyer = "");
std::string or_for_form(std::string usual, std::string for_form = "");

/// A phrase that is stored before its audience is known.
struct Phrase {
  std::string usual = {}, for_buyer = {};

  const std::string& text() const { return audience.is_buyer ? for_buyer : usual; }
};

/// Returns a list of a plan's fields and values. For the form, "zero_stage" is "zero stage".
std::string shown_fields(std::string fields);

}  // namespace stepcast
