/**
 * Reads protobuf's wire format strictly. A reader never throws on malformed bytes. It keeps the first error, all later
 * reads return nothing, and loops over `more()` end. Byte fields are views of the input, never copies.
 *
 * It is stricter than the format demands: groups, field number 0 and varints above 64 bits are refused.
 * Source: protobuf.dev, "Encoding".
 */
import { EMPTY, failure, strictText, type Failure } from '../../platform/base/index.ts'

export const WIRE_TYPE = { varint: 0, fixed64: 1, bytes: 2, fixed32: 5 } as const

/** Protobuf's usual limit for messages inside messages. */
const MAX_DEPTH = 100

const TWO_32 = 2 ** 32

export class ProtobufReader {
  readonly #bytes: Uint8Array
  #at = 0
  #end: number
  #depth = 0
  #low = 0
  #high = 0
  #problem: Failure | undefined
  /** The number of the field whose tag was read last. */
  fieldNumber = 0
  wireType = 0

  /** Whether each `KeyValue` gets buffers of its own. */
  readonly copiesPairs: boolean

  constructor(bytes: Uint8Array, copiesPairs: boolean = false) {
    this.copiesPairs = copiesPairs
    this.#bytes = bytes
    this.#end = bytes.length
  }

  get problem(): Failure | undefined {
    return this.#problem
  }

  /** Whether the current message has more fields. False after an error. */
  more(): boolean {
    return this.#at < this.#end
  }

  /** Records the first decoding error and makes `more()` return false. `where` names the message and field. */
  refuse(code: 'protocol-error' | 'invalid-request', where: string, what: string): void {
    if (this.#problem !== undefined) return
    this.#problem = failure(code, `${where}: ${what}, at byte ${this.#at} of ${this.#bytes.length}`, {
      offset: this.#at,
    })
    this.#at = this.#end = 0
  }

  /** Reads the next field's number and wire type. Returns false after an error. */
  tag(where: string): boolean {
    const low = this.#bytes[this.#at] as number
    if (low < 128) {
      this.#at++
      this.fieldNumber = low >>> 3
      this.wireType = low & 7
    } else {
      if (!this.#varint(where)) return false
      if (this.#high !== 0) {
        this.refuse('protocol-error', where, 'a field number above 2^29')
        return false
      }
      this.fieldNumber = this.#low >>> 3
      this.wireType = this.#low & 7
    }
    if (this.fieldNumber === 0) {
      this.refuse('protocol-error', where, 'field number 0')
      return false
    }
    return true
  }

  /** Skips the field whose tag was read last. */
  skip(where: string): void {
    switch (this.wireType) {
      case WIRE_TYPE.varint:
        this.#varint(where)
        return
      case WIRE_TYPE.fixed64:
        this.#advance(8, where)
        return
      case WIRE_TYPE.bytes:
        this.#advance(this.#length(where), where)
        return
      case WIRE_TYPE.fixed32:
        this.#advance(4, where)
        return
      default:
        this.refuse('protocol-error', where, `wire type ${this.wireType} of unknown field ${this.fieldNumber}`)
    }
  }

  bool(where: string): boolean {
    return this.#varint(where) && (this.#low !== 0 || this.#high !== 0)
  }

  /** Reads the number of an enum. As in other decoders, the upper 32 bits are dropped. */
  int32(where: string): number {
    return this.#varint(where) ? this.#low | 0 : 0
  }

  /** Reads an int64, rejecting values beyond ±2^53. */
  int64(where: string): number {
    if (!this.#varint(where)) return 0
    return this.#safe((this.#high | 0) * TWO_32 + this.#low, where)
  }

  /** Reads an int64 that is only compared, clamping it to a safe integer. */
  clampedInt64(where: string): number {
    if (!this.#varint(where)) return 0
    const value = (this.#high | 0) * TWO_32 + this.#low
    return Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, value))
  }

  /** Reads a uint64, rejecting 2^53 and above. */
  uint64(where: string): number {
    if (!this.#varint(where)) return 0
    return this.#safe(this.#high * TWO_32 + this.#low, where)
  }

  bigInt64(where: string): bigint {
    if (!this.#varint(where)) return 0n
    return this.#high === 0 ? BigInt(this.#low) : (BigInt(this.#high | 0) << 32n) | BigInt(this.#low)
  }

  bigUint64(where: string): bigint {
    if (!this.#varint(where)) return 0n
    return this.#high === 0 ? BigInt(this.#low) : (BigInt(this.#high) << 32n) | BigInt(this.#low)
  }

  /** Reads a number of 64 bits as decimal text, which is exact and much faster than a bigint for most of them. */
  text64(where: string, isSigned: boolean): string {
    if (!this.#varint(where)) return '0'
    const value = this.#high * TWO_32 + this.#low
    if (Number.isSafeInteger(value)) return String(value)
    const bits = (BigInt(this.#high) << 32n) | BigInt(this.#low)
    return String(isSigned ? BigInt.asIntN(64, bits) : bits)
  }

  /** Reads a `bytes` field as a view of the input, without copying. */
  bytes(where: string): Uint8Array {
    const length = this.#length(where)
    if (length === 0) return EMPTY
    const start = this.#at
    this.#at += length
    return this.#bytes.subarray(start, this.#at)
  }

  string(where: string): string {
    const bytes = this.bytes(where)
    const text = strictText(bytes)
    if (text === undefined) this.refuse('protocol-error', where, 'text that is not UTF-8')
    return text ?? ''
  }

  /** Enters a length-delimited field. Returns the value that `leave` needs, or -1 after an error. */
  enter(where: string): number {
    const length = this.#length(where)
    if (this.#problem !== undefined) return -1
    if (this.#depth >= MAX_DEPTH) {
      this.refuse('protocol-error', where, `messages nested deeper than ${MAX_DEPTH}`)
      return -1
    }
    this.#depth++
    const outerEnd = this.#end
    this.#end = this.#at + length
    return outerEnd
  }

  leave(outerEnd: number): void {
    this.#depth--
    if (this.#problem === undefined) this.#end = outerEnd
  }

  #safe(value: number, where: string): number {
    if (Number.isSafeInteger(value)) return value
    this.refuse('invalid-request', where, 'a number beyond ±2^53')
    return 0
  }

  /** Reads a field's length prefix and checks it against the remaining bytes. Returns 0 after an error. */
  #length(where: string): number {
    if (!this.#varint(where)) return 0
    if (this.#high !== 0 || this.#low > this.#end - this.#at) {
      this.refuse('protocol-error', where, `a length beyond the ${this.#end - this.#at} bytes left`)
      return 0
    }
    return this.#low
  }

  #advance(count: number, where: string): void {
    if (count > this.#end - this.#at) this.refuse('protocol-error', where, 'the message is truncated')
    else this.#at += count
  }

  /** Reads a varint into #low and #high (unsigned). Returns false after an error. */
  #varint(where: string): boolean {
    const bytes = this.#bytes
    let low = 0
    let high = 0
    for (let i = 0; i < 10; i++) {
      if (this.#at >= this.#end) {
        this.refuse('protocol-error', where, 'the message is truncated')
        return false
      }
      const byte = bytes[this.#at++] as number
      const bits = byte & 127
      if (i < 4) low |= bits << (7 * i)
      else if (i === 4) {
        low |= bits << 28
        high = bits >>> 4
      } else if (i < 9) high |= bits << (7 * i - 32)
      else {
        if (byte > 1) break
        high |= bits << 31
      }
      if (byte < 128) {
        this.#low = low >>> 0
        this.#high = high >>> 0
        return true
      }
    }
    this.refuse('protocol-error', where, 'a varint of more than 64 bits')
    return false
  }
}
