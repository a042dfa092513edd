/**
 * Streaming EDN parser. A form that reaches the end of the buffer is parsed again with more input. Bounded by
 * `MAX_DEPTH` levels and `MAX_FORM` characters per form.
 */
import { MAX_DEPTH, TOO_DEEP } from '../json-depth.ts'
import { type Edn, NIL } from './edn.ts'
import { atomOf } from './edn-atoms.ts'
import { HistoryParseError } from './parse-error.ts'

const MAX_FORM = 64 * 1024 * 1024
const CLOSING: Readonly<Record<string, string>> = { '[': ']', '(': ')', '{': '}', '#{': '}' }
const ESCAPES: Readonly<Record<string, string>> = { n: '\n', t: '\t', r: '\r', b: '\b', f: '\f', '"': '"', '\\': '\\' }
const ENDS = 'the text ends where a value was expected: is the file truncated?'
const LINE_FEED = 10
const SPACE = 32
const COMMA = 44
/** A BOM can also appear mid-file if files were concatenated. */
const BYTE_ORDER_MARK = 0xfeff

/** A top-level EDN value, and the 1-based line on which it begins. */
export type Form = { readonly value: Edn; readonly line: number }

/** Yields each top-level EDN value. Throws `HistoryParseError`. */
export function ednForms(chunks: Iterable<string>): Generator<Form, void> {
  return new Reader(chunks).forms()
}

/**
 * Yields the items of an EDN text that is one vector or list, and otherwise its top-level values. Throws
 * `HistoryParseError`.
 */
export function ednItems(chunks: Iterable<string>): Generator<Form, void> {
  return new Reader(chunks).items()
}

class Reader {
  private readonly chunks: Iterator<string, unknown>
  private isWhole = false
  /** The buffered input, starting at the EDN value being parsed. */
  private text = ''
  private at = 0
  /**
   * `line` is the line number at buffer offset `countedTo`. That line begins at `lineStart`, which is negative if its
   * start has left the buffer.
   */
  private line = 1
  private lineStart = 0
  private countedTo = 0

  constructor(chunks: Iterable<string>) {
    this.chunks = chunks[Symbol.iterator]()
  }

  *forms(): Generator<Form, void> {
    while (this.next() !== undefined) yield { line: this.line, value: this.complete(() => this.form(0)) }
  }

  *items(): Generator<Form, void> {
    const opening = this.next()
    if (opening !== '[' && opening !== '(') {
      yield* this.forms()
      return
    }
    const start = this.malformed(this.at, `what ${opening} opens here is never closed: is the file truncated?`)
    this.at++
    for (;;) {
      const char = this.next()
      if (char === undefined) throw start
      if (char === CLOSING[opening]) break
      yield { line: this.line, value: this.complete(() => this.form(1)) }
    }
    this.at++
    if (this.next() !== undefined) throw this.malformed(this.at, 'unexpected data after the end of the history')
  }

  /** Skips to the next EDN value, and returns its first character; undefined at the end of the input. */
  private next(): string | undefined {
    this.complete(() => this.skip(0))
    this.count(this.at)
    return this.text[this.at]
  }

  private count(to: number): void {
    for (; this.countedTo < to; this.countedTo++) {
      if (this.text.charCodeAt(this.countedTo) !== LINE_FEED) continue
      this.line++
      this.lineStart = this.countedTo + 1
    }
  }

  private malformed(at: number, message: string): HistoryParseError {
    let { line, lineStart } = this
    for (let i = this.countedTo; i < at; i++) {
      if (this.text.charCodeAt(i) !== LINE_FEED) continue
      line++
      lineStart = i + 1
    }
    return new HistoryParseError(line, message, at - lineStart + 1)
  }

  /** Runs a parse step, and repeats it with more input whenever it reaches the end of the buffer. */
  private complete<T>(read: () => T): T {
    for (;;) {
      const start = this.at
      try {
        const found = read()
        if (this.at < this.text.length || this.isWhole) return found
      } catch (thrown) {
        if (this.at < this.text.length || this.isWhole) throw thrown
      }
      this.at = start
      this.more()
    }
  }

  /** Drops the consumed input and appends the next chunk. */
  private more(): void {
    const next = this.chunks.next()
    if (next.done === true) {
      this.isWhole = true
      return
    }
    this.count(this.at)
    if (this.text.length - this.at > MAX_FORM)
      throw this.malformed(this.at, `a value of more than ${MAX_FORM} characters`)
    this.text = this.text.slice(this.at) + next.value
    this.lineStart -= this.at
    this.countedTo = this.at = 0
  }

  /** Skips white space, commas, comments, and forms that `#_` discards. */
  private skip(depth: number): void {
    const { text } = this
    for (;;) {
      const code = text.charCodeAt(this.at)
      if (code === SPACE || code === COMMA || (code >= 9 && code <= 13) || code === BYTE_ORDER_MARK) this.at++
      else if (text[this.at] === ';') {
        const end = text.indexOf('\n', this.at)
        this.at = end < 0 ? text.length : end
      } else if (text[this.at] === '#' && text[this.at + 1] === undefined) {
        throw this.malformed(this.at++, ENDS)
      } else if (text[this.at] === '#' && text[this.at + 1] === '_') {
        if (depth > MAX_DEPTH) throw this.malformed(this.at, TOO_DEEP)
        this.at += 2
        this.skip(depth + 1)
        this.form(depth + 1)
      } else return
    }
  }

  private form(depth: number): Edn {
    const { text, at } = this
    if (depth > MAX_DEPTH) throw this.malformed(at, TOO_DEEP)
    switch (text[at]) {
      case undefined:
        throw this.malformed(at, ENDS)
      case '[':
        return { kind: 'vector', items: this.collection('[', depth) }
      case '(':
        return { kind: 'list', items: this.collection('(', depth) }
      case '{':
        return this.map(depth)
      case '"':
        return { kind: 'string', text: this.string() }
      case '\\':
        return this.character()
      case '#':
        return this.dispatched(depth)
      default:
        return this.atom()
    }
  }

  /** Parses a `#` form: EDN's sets and tags, and Clojure's non-EDN literals. */
  private dispatched(depth: number): Edn {
    const { text, at } = this
    const next = text[at + 1]
    if (next === '{') return { kind: 'set', items: this.collection('#{', depth) }
    this.at++
    if (next === '"') return { kind: 'symbol', text: this.pattern(at) }
    if (next === '<') return { kind: 'symbol', text: this.unreadable(at) }
    // `##Inf` is a number, and `#'user/name` a variable.
    if (next !== '#' && next !== "'") return this.tagged(depth)
    this.at++
    return { kind: 'symbol', text: `#${next}${this.token()}` }
  }

  /**
   * Parses a Clojure regular expression, such as `#"\d+"`. It is kept verbatim, since its escapes differ from a
   * string's.
   */
  private pattern(start: number): string {
    for (this.at++; this.text[this.at] !== '"'; this.at++) {
      if (this.text[this.at] === '\\') this.at++
      if (this.at >= this.text.length)
        throw this.malformed(start, 'a pattern that is never closed: is the file truncated?')
    }
    return this.text.slice(start, ++this.at)
  }

  /** Older versions of Clojure print an object as `#<Socket Socket[addr=n1]>`, on one line. */
  private unreadable(start: number): string {
    for (let open = 0; ;) {
      const char = this.text[this.at++]
      if (char === undefined || char === '\n') throw this.malformed(start, 'what #< opens here is never closed')
      // The `>` of an arrow (`a -> b`) is not a closing bracket.
      if (char === '<') open++
      else if (char === '>' && this.text[this.at - 2] !== '-' && --open === 0) return this.text.slice(start, this.at)
    }
  }

  private collection(opening: string, depth: number): Edn[] {
    const start = this.at
    this.at += opening.length
    const closing = CLOSING[opening]
    const items: Edn[] = []
    for (;;) {
      this.skip(depth)
      const char = this.text[this.at]
      if (char === undefined)
        throw this.malformed(start, `what ${opening} opens here is never closed: is the file truncated?`)
      if (char === closing) {
        this.at++
        return items
      }
      items.push(this.form(depth + 1))
    }
  }

  private map(depth: number): Edn {
    const start = this.at
    const items = this.collection('{', depth)
    if (items.length % 2 === 1) throw this.malformed(start, 'a map with a key that has no value')
    const entries: [Edn, Edn][] = []
    for (let i = 0; i < items.length; i += 2) entries.push([items[i] ?? NIL, items[i + 1] ?? NIL])
    return { kind: 'map', entries }
  }

  private string(): string {
    const start = this.at++
    let value = ''
    for (let from = this.at; ; from = this.at) {
      let char = this.text[this.at]
      while (char !== undefined && char !== '"' && char !== '\\') char = this.text[++this.at]
      value += this.text.slice(from, this.at)
      if (char === undefined) throw this.malformed(start, 'a string that is never closed: is the file truncated?')
      this.at++
      if (char === '"') return value
      value += this.escape()
    }
  }

  private escape(): string {
    const escape = this.text[this.at++]
    if (escape !== 'u') {
      const plain = ESCAPES[escape ?? '']
      if (plain === undefined) throw this.malformed(this.at - 1, `\\${escape ?? ''} is not a valid escape`)
      return plain
    }
    const hex = this.text.slice(this.at, this.at + 4)
    this.at += hex.length
    if (!/^[0-9a-fA-F]{4}$/.test(hex)) throw this.malformed(this.at - hex.length, `\\u${hex} is not a valid character`)
    return String.fromCharCode(Number.parseInt(hex, 16))
  }

  private character(): Edn {
    const start = this.at
    // Skip the backslash and the first character of an EDN character literal, which may itself be a delimiter.
    this.at += 2
    this.toTokenEnd()
    const text = this.text.slice(start + 1, this.at)
    if (text === '') throw this.malformed(start, 'a character was expected')
    return { kind: 'character', text }
  }

  private toTokenEnd(): void {
    while (this.at < this.text.length && !endsToken(this.text.charCodeAt(this.at))) this.at++
  }

  private token(): string {
    const start = this.at
    this.toTokenEnd()
    if (this.at > start) return this.text.slice(start, this.at)
    const char = this.text[start]
    if (char === undefined) throw this.malformed(start, ENDS)
    throw this.malformed(start, `${JSON.stringify(char)} where a value was expected`)
  }

  private tagged(depth: number): Edn {
    const tag = this.token()
    this.skip(depth)
    return { kind: 'tagged', tag, value: this.form(depth + 1) }
  }

  private atom(): Edn {
    const start = this.at
    const atom = atomOf(this.token())
    if (typeof atom === 'string') throw this.malformed(start, atom)
    return atom
  }
}

/** Whether a character ends an EDN token: white space, or one of `,"()[]{};`. */
function endsToken(code: number): boolean {
  return (
    code <= SPACE ||
    code === COMMA ||
    code === 34 ||
    code === 40 ||
    code === 41 ||
    code === 59 ||
    code === 91 ||
    code === 93 ||
    code === 123 ||
    code === 125
  )
}
