// Regular expressions. The oracles are JavaScript's RegExp, the manual of PCRE2, and in test_regex.py that library itself.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Matcher } from "../../../static/js/sheets/engine/regex/matcher.js";
import { Program } from "../../../static/js/sheets/engine/regex/program.js";
import { MARKED, check, uncertain } from "./formula-case.js";
import { randomCases } from "./random-patterns.js";

const UNLIMITED = { spend() {} };

test("random patterns match what JavaScript matches", () => {
  for (const { pattern, text } of randomCases(1500, true)) {
    for (const flags of ["u", "iu"]) {
      const match = new Matcher(new Program(pattern, flags === "iu", UNLIMITED), text, UNLIMITED).next();
      assert.deepEqual(match?.slice(0, 2), new RegExp(pattern, `d${flags}`).exec(text)?.indices[0], `/${pattern}/${flags} in "${text}"`);
    }
  }
});

test("REGEXTEST has the syntax of PCRE2, and JavaScript's escapes", () => check({
  'REGEXTEST(12.5,"^\\d+(\\.\\d+)?$")': uncertain(true),
  'REGEXTEST("ÄB","(?i)äb")': true,
  'REGEXTEST("ÄB","äb",{0,1,2})': [[false, true, "#VALUE!"]],
  'REGEXMATCH("Müller","^\\w+$")': true,
  'REGEXTEST("aaa","(?x) (?<n>a) \\k<n> \\g{-1} # three")': true,
  'REGEXTEST("αβ","^\\p{Greek}\\p{Script=Greek}$")': true,
  'REGEXTEST("é😀😀x","^\\u00e9\\u{1F600}\\ud83d\\ude00[^]$")': true,
  'REGEXTEST("aab","(?<=^a{1,3})b")': true,
}));

test("an invalid pattern is an error, and one that we lack is marked", () => {
  for (const pattern of ["(", "a)", "[a", "*a", "a{2,1}", "[b-a]", "\\", "\\y", "\\2(a)", "(?<=a+)b", "[[:nope:]]"]) {
    check({ [`REGEXTEST("a","${pattern}")`]: "#VALUE!" });
  }
  for (const pattern of ["a(?R)?", "a(*SKIP)", "(a)(?(1)b)", "\\X", "(?:(?:(?:){999}){999}){999}"]) {
    check({ [`IFERROR(REGEXTEST("a","${pattern}"),0)`]: MARKED });
  }
});

test("nested repetitions have a result, and a hopeless match is marked", () => check({
  'REGEXTEST(REPT("1",40)&"!","^(\\w|\\d)*$")': false,
  'REGEXTEST(REPT("1",32000)&"!","^(\\w*)*$")': false,
  'REGEXTEST(REPT("1",32000),"(?=(1+)+x)")': false,
  'REGEXTEST(REPT("1",40)&"!","^(\\w|\\d)*\\1$")': MARKED,
}));

test("REGEXEXTRACT returns the first match, all matches or the groups", () => check({
  'REGEXEXTRACT("😀 12.5 7","\\d+(\\.\\d+)?")': "12.5",
  'REGEXEXTRACT("a1 B2","[a-z]\\d",1,1)': [["a1", "B2"]],
  'REGEXEXTRACT("a1 b2","(\\w)(\\d)",2)': [["a", "1"]],
  'REGEXEXTRACT("a","\\d",{0,1,2,3})': [["#N/A", "#N/A", "#VALUE!", "#VALUE!"]],
}));

test("REGEXEXTRACT without a mode is uncertain where Google Sheets would return a group", () => check({
  'REGEXEXTRACT("a@b","@(.+)")': uncertain("@b"),
  'REGEXEXTRACT("a@b","@(.+)",0)': "@b",
  'REGEXEXTRACT("a12","(\\d+)")': "12",
}));

test("REGEXREPLACE replaces all matches or one", () => check({
  'REGEXREPLACE("a-b-c","-","+",{0,1,-1,3,-3})': [["a+b+c", "a+b-c", "a-b+c", "a-b-c", "a-b-c"]],
  'REGEXREPLACE("a😀","","-")': "-a-😀-",
  'REGEXREPLACE("aAb","a",,,1)': "b",
  'REGEXREPLACE(REPT("a",30000),"","$_")': "#VALUE!",
}));

test("a replacement can have groups, conditions and changes of case", () => check({
  'REGEXREPLACE("ab","(a)(?<n>b)","$2_${1} $<n> $0 $& $$")': "b_a b ab ab $",
  'REGEXREPLACE("aNN lee","(\\w+) (\\w+)","\\u\\L$1\\n\\U$2\\Ex")': "Ann\nLEEx",
  'REGEXREPLACE("ab","(a)|b","${1:+yes:no}${1:-?} ")': "yesa no? ",
  'REGEXREPLACE("a/b","/",{"\\","$","$`"})': [["a\\b", "a$b", "aab"]],
}));
