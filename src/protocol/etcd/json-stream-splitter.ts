/**
 * Splits a byte stream into JSON values that follow each other. This only finds the end of each value. Whether it is
 * well-formed shows when it is parsed.
 */
import { concatBytes, documentText } from '../../platform/base/index.ts'

const BLANK = 0x20
const TAB = 0x09
const LF = 0x0a
const CR = 0x0d
const QUOTE = 0x22
const BACKSLASH = 0x5c
const ARRAY = 0x5b
const ARRAY_END = 0x5d
const OBJECT = 0x7b
const OBJECT_END = 0x7d

export class JsonStreamSplitter {
  /** The chunks of a JSON value whose end has not arrived yet. */
  #parts: Uint8Array[] = []
  #heldBytes = 0
  #depth = 0
  #isInString = false
  #isEscaped = false
  /** Whether a JSON value has begun and not yet ended. */
  #isOpen = false

  /** The buffered size of the incomplete JSON value. */
  get heldBytes(): number {
    return this.#heldBytes
  }

  /** Calls back with the text of each complete value, until the callback returns false. */
  push(bytes: Uint8Array, onValue: (json: string) => boolean): void {
    let from = 0
    for (let at = 0; at < bytes.length; at++) {
      const isEnd = this.#step(bytes[at] as number)
      if (!this.#isOpen) from = at + 1
      if (!isEnd) continue
      const value = this.#take(bytes.subarray(from, at + 1))
      from = at + 1
      if (!onValue(value)) return
    }
    if (from === bytes.length) return
    this.#parts.push(bytes.subarray(from))
    this.#heldBytes += bytes.length - from
  }

  /** Call at end of stream. Returns any remaining text: an undelimited value such as `5`, or a truncated one. */
  end(): string | undefined {
    return this.#isOpen ? this.#take(new Uint8Array(0)) : undefined
  }

  #take(last: Uint8Array): string {
    const value = documentText(this.#parts.length === 0 ? last : concatBytes([...this.#parts, last]))
    this.#parts = []
    this.#heldBytes = 0
    this.#depth = 0
    this.#isOpen = false
    return value
  }

  /** Consumes one byte, and returns whether it ends a top-level JSON value. */
  #step(byte: number): boolean {
    if (this.#isInString) {
      if (this.#isEscaped) this.#isEscaped = false
      else if (byte === BACKSLASH) this.#isEscaped = true
      else if (byte === QUOTE) this.#isInString = false
      return !this.#isInString && this.#depth === 0
    }
    if (byte === BLANK || byte === LF || byte === CR || byte === TAB) return this.#isOpen && this.#depth === 0
    this.#isOpen = true
    if (byte === QUOTE) this.#isInString = true
    else if (byte === OBJECT || byte === ARRAY) this.#depth++
    else if (byte === OBJECT_END || byte === ARRAY_END) return --this.#depth <= 0
    return false
  }
}
