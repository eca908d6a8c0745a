//! Generates templates from a typed grammar, so that few of them fail early.

use std::collections::BTreeMap;

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

/// Each line adds choices, separated by `¦`, to the symbol before its colon. In a choice, `§X` stands
/// for the symbol `X`, and `⏎` and `␍` for a line feed and a carriage return.
///
/// Operands are capitals: Text, Int, Bool, Float, List of texts, Map, Range's subject, Any. N is a
/// node, and P a pipeline. Small letters are pieces of tokens. No operand is a large integer,
/// because Go would `range` over it without end.
const LANGUAGE: &str = r#"
N:a¦ b ¦⏎¦␍⏎ c	¦é ¦}} { ¦§<§A§>¦§<§P§>¦§<§P§>¦§<§P§>¦§<§P§>¦§N§N¦§N§N§N¦§N§N§N
N:§<if §A§>§N§e¦§<if §B§>§N§<else§>§N§e¦§<if §B§>§N§<else if §A§>§N§<else§>§N§e
N:§<with §A§>§<.§>§N§e¦§<with $w := §A§>§<$w§>§<else with §A§>§<.§>§<else§>§N§e
N:§<range §R§>§<.§>§N§e¦§<range $k, $v := §R§>§<$k§>=§<$v§>§N§<else§>§N§e¦§<range $t = §L§>§N§e§<$t§>
N:§<range $v := §R§>§N§<if §B§>§<§j§>§e§<$v§>§e¦§<range 2§>§<range §R§>§N§<else§>§<§j§>§e-§e
N:§<range $i, $t = §L§>§e§<$i§>¦§<$t = §T§>¦§<$i := §I§>¦§<$t:=§T | print§>¦§<print ($i = §I) $i§>
N:§<if §B§>§<$x := §A§>§<else§>§<$x§>§e¦§<template "d" §A§>¦§<template `d`§>¦§<block "§n" §A§>§<.§>§e
N:{{/* c }} */}}¦ {{- /* ⏎ */ -}} ¦ {{- /**/}} ¦§<printf "%§f§v" §A§>¦§<printf "%§f§v|%§f§v" §A §A§>
<:{{¦{{¦{{¦{{ ¦{{- ¦{{-⏎¦{{␍⏎
>:}}¦}}¦}}¦ }}¦ -}}¦	-}}¦⏎}}
e:§<end§>
j:break¦continue
n:b¦c¦e¦f¦g¦h¦d¦t
P:§A¦§T | printf "%§f§v"¦§A | print §A¦§A|println¦§A | §h¦§h §A §A¦§B | and §A¦§L | len | eq §I¦§T |
P:printf "%§f§v" §I¦printf "%§f§v" §F¦printf "§g§g§g" §I §A §I¦print §A §A §A¦index §M "k"¦slice §L 1 2 §I
h:html¦js¦urlquery
f:¦¦¦§s¦§s§w¦§s§s§w§p¦§w§p¦§p
s:+¦-¦ ¦#¦0
w:¦1¦3¦8¦12
p:¦.¦.0¦.1¦.2¦.7¦.20
v:v¦v¦v¦s¦s¦d¦d¦q¦x¦X¦f¦e¦g¦G¦E¦t¦T¦c¦U¦b¦o¦O¦z¦é
g:%[2]v¦%[1]d¦%*d¦%.*s¦%[3]*[1]v¦%[9]d¦%[x]d¦%[1]2d¦%%¦%¦%v¦%5.¦%[¦a¦%-*v
A:§T¦§T¦§I¦§B¦§F¦§L¦§M¦$¦.¦$.no¦.no.more¦nil¦(or §A §A)¦(and §A §A §A)¦(§P)¦(index §M "no")¦(index "aé" §I)
T:$t¦$t¦""¦"a"¦"a,b"¦"10"¦"é日😀"¦"<a href='x'>&= \"\\"¦"\xff\377\u00a0\t\x00\U000e0001"¦`a\n␍⏎}}`¦"{{"
T:(printf "%v-%v" §A §A)¦(print §A)¦(slice §T 0)¦(slice "abcdé" §I 5)¦(index §L 0)¦(§h §T)
I:$i¦$i¦0¦1¦1¦2¦3¦-1¦+4¦0x1F¦0o17¦017¦0b11¦1_0¦'a'¦'\n'¦'é'¦'\''¦-0¦(len §T)¦(len §L)¦(len §M)
F:1.5¦-0.25¦2.0¦1e3¦1e6¦1e21¦1e-5¦.5¦0.0¦123456.789¦0x1p-2¦2.5e-7¦99.995¦1.¦1e100
B:true¦false¦(not §A)¦(§c §I §I)¦(§c §T §T)¦(§c §F §F)¦(§c §A §A)¦(eq §I §I §I)¦(eq §B §B)
c:eq¦ne¦lt¦le¦gt¦ge
L:(slice §L 0)¦(slice §L §I)
R:§L¦§L¦§M¦0¦3¦$.no¦(len §L)¦"a"
"#;

/// For the templates that have only Go's own functions and a dot.
const WITH_DOT: &str = r#"
T:$.s¦$.e¦$.o.k¦($.deep.o).k¦(index $ "o" "j")
I:$.n¦$.deep.n
N:§<printf "%§f§v" 9223372036854775807§>¦§<18446744073709551615§>
F:$.f
B:$.t
L:$.l¦$.l¦$.l¦$.none
M:$.o¦$.deep¦$¦(index $.mixed 2)
R:$.mixed
A:$.mixed¦.k¦$.n.x¦($.o.k 1)
"#;

/// The time is fixed by cutting it to a multiple of 285 years.
const WITH_CONFD: &str = r#"
T:(getv §K)¦(getv §K)¦(getv "/no" §T)¦(get §K).Value¦$j.s¦$j.o.k¦(toUpper §T)¦(toLower §T)¦(quote §T)
T:(base "§d§d§d")¦(dir "§d§d§d§d")¦(join §L §T)¦(replace §T §T §T §I)¦(trimSuffix §T §T)¦(trimPrefix §T "a")
T:(base64Encode §T)¦(base64Decode (base64Encode §T))¦(toJson §A)¦(§D.Format "§l§l§l§l")¦§D.Month.String
K:"/app/name"¦"/app/num"¦"/app/empty"¦"/app/raw"¦"/app/up/é"¦`/app/j`¦(print "/app/up/" "a")
d:/¦/¦a¦.¦..¦/b/¦//¦
I:(add §I §I)¦(sub §I §I)¦(mul §I 2.0)¦(div §I §I)¦(mod §I -3)¦(atoi (getv "/app/num"))¦§D.Year¦§D.YearDay
F:$j.n¦$j.f
B:(exists §T)¦(exists §K)¦(contains §T §T)¦(parseBool (print §B))
L:(split "a,b,,c" ",")¦(split "é日" "")¦(getvs "/app/up/*")¦(split §T §T)¦(getvs §G)
G:"/app/*"¦"/app/§o§o"¦"/app/up§o/§o"¦"/§o/§o/§o§o"¦"§o§o§o§o"
o:*¦*¦*¦*¦?¦a¦n¦e¦/¦[a-c]¦[^a]¦[é]¦\\*¦[¦[]¦[a-]¦[\\]]¦\\
M:$j¦$j.o¦(map "k" §A "a" §A)¦(json "{}")
R:(gets §G)¦(seq §I 4)¦$j.l
A:(gets §G)¦(get §K)¦(seq 1 3)¦$j.z¦$j.l¦$j.z.x¦(jsonArray "[1.5e-9,{},\"\\b\\u2028\"]")
P:§T | toUpper¦"," | split §T¦§I | add 1¦atoi §T¦parseBool §T¦json §T¦jsonArray §T¦getv §T¦map §A §A
P:base64Decode "§b§b§b"¦"§l§l" | §D.Format¦§D¦§D.Weekday¦printf "%§f§v" §D.Month¦print (§D.AddDate 1 -14 40).Unix
P:regexReplaceAll "§r§r§r" §T "<$1${0}$$>"¦(get §K).Key §A¦(get §K).No¦add §I¦getv
N:§<range gets §G§>§<.Key§>=§<.Value§>§e¦§<mul §I 1e18§>
b:YQ¦YWI¦YWJj¦=¦==¦\n¦-¦Y¦
r:\\w¦\\d+¦(a|b)¦\\s*¦[^,]¦.¦^¦$¦\\b¦[[:alpha:]]¦(?i)A¦{¦\\Q.\\E¦[\\w&&]¦[[]¦\\<¦é?¦\\pL{2}
D:((datetime.UTC.Truncate 9000000000000000000).Add §u)
u:0¦5000000¦43200000000000¦912345678901234567¦-86399000000001¦31536000120000000
l:2006¦06¦01¦1¦Jan¦January¦02¦2¦_2¦__2¦002¦Mon¦Monday¦15¦03¦3¦04¦4¦05¦5¦PM¦pm¦MST¦Z07:00¦-0700¦-07¦Z070000
l:.000¦,999¦.999999999¦-¦:¦ ¦T¦_¦x¦0
"#;

/// Typos to insert into a template.
const SLIPS: &str = "{{end}}¦{{else}}¦{{if 1}}¦{{else if 1}}¦{{break}}¦{{define \"d\"}}¦{{¦}}¦(¦)¦\"¦`¦'¦|¦\
    ,¦=¦:=¦$¦$u¦.¦-¦ ¦\n¦\\¦/*¦_¦8¦x¦nofunc ¦end ¦nil¦\u{a0}";

pub(super) struct Grammar {
    choices: BTreeMap<char, Vec<&'static str>>,
    start: &'static str,
}

impl Grammar {
    pub(super) fn new(has_confd: bool) -> Self {
        let mut choices = BTreeMap::<_, Vec<_>>::new();
        let more = if has_confd { WITH_CONFD } else { WITH_DOT };
        for (symbol, line) in
            LANGUAGE.lines().chain(more.lines()).filter_map(|it| it.split_once(':'))
        {
            choices.entry(symbol.parse().expect("a symbol")).or_default().extend(line.split('¦'));
        }
        Self { choices, start: if has_confd { r#"{{$j := json (getv "/app/j")}}"# } else { "" } }
    }

    pub(super) fn template(&self, rng: &mut StdRng) -> Vec<u8> {
        let mut text = format!(r#"{}{{{{$t := "t"}}}}{{{{$i := 1}}}}"#, self.start);
        let (start, depth) = (text.len(), rng.random_range(2..6));
        self.expand(rng, "§N§N", depth, &mut text);
        if text.contains("template") {
            self.expand(rng, r#"§<define "d"§>[§<.§>§<$§>]§e"#, 0, &mut text);
        }
        if rng.random_bool(0.25) {
            let positions: Vec<usize> =
                (start..=text.len()).filter(|at| text.is_char_boundary(*at)).collect();
            let first = rng.random_range(0..positions.len());
            let last =
                (first + rng.random_range(0..8_usize).saturating_sub(3)).min(positions.len() - 1);
            let slips: Vec<&str> = SLIPS.split('¦').collect();
            let slip = if last > first { "" } else { slips.choose(rng).expect("a slip") };
            text.replace_range(positions[first]..positions[last], slip);
        }
        text.into_bytes()
    }

    /// Below `depth` 0, it prefers choices without operands and nodes, and so comes to an end.
    fn expand(&self, rng: &mut StdRng, choice: &str, depth: i32, out: &mut String) {
        let mut chars = choice.chars();
        while let Some(c) = chars.next() {
            match c {
                '⏎' => out.push('\n'),
                '␍' => out.push('\r'),
                '§' => {
                    let symbol = chars.next().expect("a symbol");
                    let symbol = if "TIBFLM".contains(symbol) && rng.random_bool(0.02) {
                        'A'
                    } else {
                        symbol
                    };
                    let size = |it: &&&str| {
                        it.split('§')
                            .skip(1)
                            .filter(|it| it.starts_with(char::is_uppercase))
                            .count()
                    };
                    let drawn = self.choices[&symbol].sample(rng, if depth > 0 { 1 } else { 4 });
                    let choice = drawn.min_by_key(size).expect("a choice");
                    self.expand(rng, choice, depth - 1, out);
                }
                _ => out.push(c),
            }
        }
    }
}
