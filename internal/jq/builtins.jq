# This file defines the limited forms of the builtins that take a filter or have several outputs.
# A limited form reports to the meter: when an expression calls map, __map runs.
# In this file, a name without __ is gojq's builtin. __cut is explained in cut.go, and the other
# undefined names are the hooks in program.go and the operations in cost.go.
# rewrite.go also rewrites these definitions. A definition may call only the definitions above it.

# The templates in rewrite.go call these functions.
def __path(f): path(f) | __new;
def __scoped(f): __open as $r | f | __leave($r);

# Generators. __each drops the regions of its argument, so the argument must not need them after its first output.
def __each(outputs): __open as $r | outputs | __rewind($r);
def __range($from; $to; $by): __counting($from; $to; $by) | __each(range($from; $to; $by));
def __range($from; $to): __range($from; $to; 1);
def __range($to): __range(0; $to; 1);
def __recurse: __iterating | __each(recurse);
def __combinations: __combining | __each(combinations) | __new;
def __repeat(f): repeat(f, empty); # the rewritten comma releases the memory of each round
def __combinations(n): [n] as $counts | __repeating($counts) | __each(combinations($counts[])) | __new;

# Each of these builtins leaves a point to backtrack to. __frame charges for the calls that stay on the stack.
def __first(f): __fork | __frame | first(f);
def __limit(n; f): __fork | __frame | __frame | limit(n; f);
def __nth(n; f): __fork | __frame | __frame | __frame | nth(n; f);

# Loops. __loop detects whether it runs within a path expression, because [0][0] fails only there.
# next is a separate function so that its variables do not stay on the stack with each round.
def __loop($r): (try ([0][0] | empty) catch (__inPath($r) | empty)), .;
def __until(condition; f): __open as $r | def next: __round($r); __loop($r) | until(condition; __cut(f) | next) | __leave($r);
def __while(condition; f): __open as $r | def next: __round($r); __loop($r) | while(condition; __cut(f) | next) | ., empty;
def __recurse(f): __open as $r | def next: __round($r); __loop($r) | recurse(__cut(f) | next) | ., empty;
def __recurse(f; condition): __recurse(f | select(condition));
def __last(f): __open as $r | __loop($r) | last(f | __carry($r)) | __close($r);

# Conditions. Collecting the result in an array ends the generator, which releases its memory.
def __select(f): __open as $r | select(f) | __tested($r);
def __isempty(f): [isempty(f)][0];
def __any(outputs; f): [any(outputs; f)][0];
def __all(outputs; f): [all(outputs; f)][0];
def __any(f): __any(.[]; f);
def __all(f): __all(.[]; f);
def __any: __any(.);
def __all: __all(.);
def __IN(a; b): __any(b as $v | IN(a | __equating($v); $v); .);
def __IN(a): . as $v | [IN(a | __equating($v))][0];

# Collections.
def __map(f): __open as $r | __iterating | map(__rewind($r) | f | __collect($r)) | __close($r);
def __map_values(f): __open as $r | __iterating | __new | map_values(__rewind($r) | f | __collect($r)) | __close($r);
def __add(f): __open as $r | __rewind($r) | add(f | __collect($r) | __adding($r)) | __close($r) | __new;
def __with_entries(f): [__to_entries[] | f] | __from_entries;
def __walk(f):
  def visit: type as $t | if $t == "object" then .[] |= visit elif $t == "array" then [.[] | visit] end | f;
  visit;
def __INDEX(rows; key): reduce (rows | {(key | __tostring): .}) as $entry ({}; . + $entry);
def __INDEX(key): __INDEX(.[]; key);
def __JOIN($table; rows; key): rows | __open as $r | JOIN($table; .; key as $k | $table[$k] | __collect($r) | $k) | __close($r);
def __JOIN($table; rows; key; f): __JOIN($table; rows; key) | f;
def __JOIN($table; key): [__JOIN($table; .[]; key)];

def __key($r; f): __rewind($r) | f | __collect($r) | __comparing;
def __min_by(f): __open as $r | __keying(false) | min_by(__key($r; f)) | __close($r);
def __max_by(f): __open as $r | __keying(false) | max_by(__key($r; f)) | __close($r);
def __sort_by(f): __open as $r | __keying(true) | sort_by(__key($r; f)) | __close($r);
def __unique_by(f): __open as $r | __keying(true) | unique_by(__key($r; f)) | __close($r);
def __group_by(f): __open as $r | __keying(true) | group_by(__key($r; f)) | __close($r) | __new;

# Paths and streams.
def __paths: __iterating | __each(paths) | __new;
def __paths(f): __open as $r | __iterating | paths(__rewind($r) | f) | __new;
def __nth($key): .[$key];
def __getpath($path): __following($path) | getpath($path);
def __del(f): __delpaths([__path(f)]);
def __pick(f): reduce (__path(f) as $at | {$at, leaf: getpath($at)}) as {$at, $leaf} (null; __setpath($at; $leaf));
def __tostream: __iterating | __each(tostream) | (.[0] | __new) as $path | __new;
def __truncate_stream(f): truncate_stream(f) | __new;
def __fromstream(events):
  def apply($event):
    $event as [$at, $leaf] |
    if ($event | length) != 2 then {(if ($at | length) == 1 then "whole" else "part" end): .}
    elif ($at | type) == "array" and $at != [] then {part: __setpath($at; $leaf)}
    else {whole: fromstream($event)} end; # gojq handles a top-level value, and reports an invalid event
  foreach events as $event ({}; .part | apply($event)) | select(has("whole")).whole;

# Regular expressions.
def __matches($re; $flags; outputs): __matching($re; $flags; false) | __each(outputs) | __newTree;
def __test($re; $flags): __matching($re; $flags; true) | test($re; $flags);
def __test($re): __matching($re; null; true) | test($re);
def __match($re; $flags): __matches($re; $flags; match($re; $flags));
def __match($re): __matches($re; null; match($re));
def __capture($re; $flags): __matches($re; $flags; capture($re; $flags));
def __capture($re): __matches($re; null; capture($re));
def __scan($re; $flags): __matches($re; $flags + "g"; scan($re; $flags));
def __scan($re): __scan($re; null);
def __splits($re; $flags): __matches($re; $flags + "g"; splits($re; $flags));
def __splits($re): __splits($re; null);
def __split($re; $flags): [__splits($re; $flags)];
def __sub($re; f; $flags):
  [__open as $r | __matching($re; $flags; false) | sub($re; __rewind($r) | f | __inserting($r); $flags) | __new][];
def __sub($re; f): __sub($re; f; null);
def __gsub($re; f; $flags): __sub($re; f; $flags + "g");
def __gsub($re; f): __sub($re; f; "g");
