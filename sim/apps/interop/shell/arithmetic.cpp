#include "sim/apps/interop/shell/arithmetic.h"

#include <algorithm>
#include <charconv>
#include <utility>

namespace stepcast::shell {
namespace {

using Number = std::optional<std::int64_t>;

struct BinaryOperator {
  std::string_view name;
  int precedence;
};
/// The binary operators and their precedences. Longer names come first, so "<=" matches before "<".
constexpr BinaryOperator kBinaryOperators[] = {
    {"||", 1}, {"&&", 2},  {"==", 6}, {"!=", 6}, {"<=", 7}, {">=", 7}, {"<<", 8},
    {">>", 8}, {"**", 11}, {"|", 3},  {"^", 4},  {"&", 5},  {"<", 7},  {">", 7},
    {"+", 9},  {"-", 9},   {"*", 10}, {"/", 10}, {"%", 10}};

Number apply_operator(std::string_view name, Number left, Number right) {
  if (!left || !right) return std::nullopt;
  const std::int64_t a = *left, b = *right;
  const auto x = static_cast<std::uint64_t>(a), y = static_cast<std::uint64_t>(b);
  if (name == "+") return x + y;
  if (name == "-") return x - y;
  if (name == "*") return x * y;
  if (name == "/" || name == "%") {
    if (b == 0) return std::nullopt;
    if (b == -1) return name == "/" ? 0 - x : 0;
    return name == "/" ? a / b : a % b;
  }
  if (name == "**" || name == "<<" || name == ">>") {
    if (y > 63) return std::nullopt;
    if (name == ">>") return a >> b;
    std::uint64_t power = 1;
    for (std::uint64_t i = 0; i < y; ++i) power *= x;
    return name == "**" ? power : x << y;
  }
  if (name == "|") return a | b;
  if (name == "^") return a ^ b;
  if (name == "&") return a & b;
  if (name == "||") return a != 0 || b != 0;
  if (name == "&&") return a != 0 && b != 0;
  if (name == "!=") return a != b;
  return a == b ? name.ends_with('=') : name.starts_with(a < b ? '<' : '>');
}

Number integer_constant(std::string_view text) {
  int base = text.starts_with('0') ? 8 : 10;
  if (text.starts_with("0x") || text.starts_with("10#")) {
    base = text[0] == '0' ? 16 : 10;
    text.remove_prefix(text[0] == '0' ? 2 : 3);
  }
  std::int64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value, base);
  return error == std::errc{} && end == text.data() + text.size() ? Number(value) : std::nullopt;
}

class Expression {
 public:
  Expression(std::string_view text, const ArithmeticVariables& variables, Budget& budget,
             std::string& unknown)
      : rest_(text), variables_(variables), budget_(budget), unknown_(unknown) {}

  Number value() {
    budget_.spend(Budget::kEntry + 16 * rest_.size());
    if (take("") && rest_.empty()) return 0;
    const Number result = sequence();
    return rest_.empty() && !is_invalid_ ? result : std::nullopt;
  }

 private:
  /// Whether bash would evaluate the current operand, given the short-circuiting of ?:, && and ||.
  /// kMaybe means that the condition is unknown.
  enum class Reach : std::uint8_t { kYes, kMaybe, kNo };

  bool take(std::string_view token) {
    rest_.remove_prefix(std::min(rest_.find_first_not_of(kBlanks), rest_.size()));
    if (!rest_.starts_with(token)) return false;
    rest_.remove_prefix(token.size());
    return true;
  }
  void expect(std::string_view token) { is_invalid_ |= !take(token); }

  std::string token() {
    take("");
    std::size_t size = 0;
    while (size < rest_.size() && (is_name_letter(rest_[size]) || rest_[size] == '#' ||
                                   rest_[size] == kMarkerBegin || rest_[size] == kMarkerEnd))
      ++size;
    return std::string(std::exchange(rest_, rest_.substr(size)).substr(0, size));
  }

  Number get(const std::string& name, Number index = 0, std::string_view key = "0") {
    if (reach_ == Reach::kNo) return 0;
    if (!index) return std::nullopt;
    const Budget::Level level(budget_);
    return Expression(variables_.get(name, *index, key), variables_, budget_, unknown_).value();
  }
  Number set(const std::string& name, Number value) {
    if (reach_ != Reach::kNo) variables_.set(name, reach_ == Reach::kYes ? value : std::nullopt);
    return value;
  }

  /// Calls `parse` for an operand that bash evaluates only if (condition != 0) == wanted.
  /// Assignments inside the operand are suppressed if bash would skip it, and store an unknown
  /// value if `condition` is unknown.
  template <typename Parse>
  Number conditionally(Number condition, bool wanted, const Parse& parse) {
    const Reach outer = reach_;
    if (!condition || (*condition != 0) != wanted)
      reach_ = std::max(reach_, condition ? Reach::kNo : Reach::kMaybe);
    const Number result = parse();
    reach_ = outer;
    return result;
  }

  Number sequence() {
    Number result = assignment();
    while (take(",")) result = assignment();
    return result;
  }

  /// Parses the right side of an assignment, which is unknown if unparsed text follows it.
  Number assigned_value() {
    const Number result = assignment();
    return rest_.empty() || rest_.find_first_of(",:)]") == 0 ? result : std::nullopt;
  }

  Number assignment() {
    const Budget::Level level(budget_);
    const std::string_view begin = rest_;
    if (const std::string name = token(); is_name(name) || !is_known(name)) {
      if (!take("==") && take("=")) return set(name, assigned_value());
      for (const std::string operation : {"+", "-", "*", "/", "%", "<<", ">>", "&", "|", "^"})
        if (take(operation + "=")) {
          const Number old = get(name);
          return set(name, apply_operator(operation, old, assigned_value()));
        }
    }
    rest_ = begin;
    const Number condition = binary(1);
    if (!take("?")) return condition;
    const Number yes = conditionally(condition, true, [&] { return sequence(); });
    expect(":");
    const Number no = conditionally(condition, false, [&] { return assignment(); });
    return !condition ? std::nullopt : *condition != 0 ? yes : no;
  }

  Number binary(int least) {
    const Budget::Level level(budget_);
    Number left = unary();
    for (take("");; take("")) {
      const auto* const found = std::ranges::find_if(
          kBinaryOperators, [&](const BinaryOperator& row) { return rest_.starts_with(row.name); });
      if (found == std::end(kBinaryOperators) || found->precedence < least) return left;
      take(found->name);
      const auto right = [&] { return binary(found->precedence + (found->name == "**" ? 0 : 1)); };
      if (found->precedence > 2) {
        left = apply_operator(found->name, left, right());
        continue;
      }
      const bool is_and = found->name == "&&";
      const Number second = conditionally(left, is_and, right);
      left = left && (*left != 0) != is_and ? Number(!is_and)
                                            : apply_operator(found->name, left, second);
    }
  }

  Number unary() {
    const Budget::Level level(budget_);
    for (const std::string sign : {"+", "-"}) {
      const std::string_view begin = rest_;
      if (const std::string name = take(sign + sign) ? token() : ""; is_name(name))
        return set(name, take("[") ? std::nullopt : apply_operator(sign, get(name), 1));
      rest_ = begin;
      if (take(sign)) return apply_operator(sign, 0, unary());
    }
    if (take("!")) return apply_operator("==", 0, unary());
    if (take("~")) return apply_operator("^", -1, unary());
    if (!take("(")) return operand();
    const Number inside = sequence();
    expect(")");
    return inside;
  }

  Number operand() {
    const std::string text = token();
    if (!is_known(text) && unknown_.empty()) unknown_ = text;
    is_invalid_ |= text.empty();
    if (!is_name(text)) return integer_constant(text);
    if (take("[")) {
      std::string_view key = rest_;
      const Number index = sequence();
      key.remove_suffix(rest_.size());
      expect("]");
      // Assignments to array elements are not modeled in arithmetic expressions, so mark the whole
      // array as unknown.
      if ((take("") && rest_.starts_with('=') && !rest_.starts_with("==")) ||
          rest_.starts_with("++") || rest_.starts_with("--") ||
          (rest_.find('=') == 1 && rest_.find_first_of("+-*/%&|^") == 0))
        return set(text, std::nullopt);
      return get(text, index, key);
    }
    const Number value = get(text);
    for (const std::string sign : {"+", "-"})
      if (take(sign + sign)) set(text, apply_operator(sign, value, 1));
    return value;
  }

  std::string_view rest_;
  const ArithmeticVariables& variables_;
  Budget& budget_;
  std::string& unknown_;
  Reach reach_ = Reach::kYes;
  bool is_invalid_ = false;
};

}  // namespace

ArithmeticResult evaluate_arithmetic(std::string_view text, const ArithmeticVariables& variables,
                                     Budget& budget) {
  ArithmeticResult result;
  result.value = Expression(text, variables, budget, result.unknown_operand).value();
  return result;
}

}  // namespace stepcast::shell
