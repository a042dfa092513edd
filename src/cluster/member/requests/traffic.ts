/** Counts the calls that this server serves and forwards, so that its CPU time can be divided among them. */
import type { GroupId } from '../../../platform/base/index.ts'
import type { Cpu } from '../../../platform/world/index.ts'
import type { ReadRequest } from '../../../replication/replica/index.ts'
import { keysOfTransaction, MAX_SPLIT_KEY_BYTES, partitionKeyOf } from '../../../protocol/wire/index.ts'

const MAX_SAMPLED_KEYS = 256
/** Keys that the sampler aims to take between two calls of `take`. */
const KEYS_PER_PERIOD = 48

export type TrafficCounts = {
  /** Steps of reads, so a long range counts several times. */
  readonly reads: number
  readonly writes: number
  readonly relays: number
  /** Bytes of read responses and of forwarded messages. */
  readonly bytes: number
}

export class Traffic {
  /** Partition keys of recent reads, oldest first. */
  readonly readKeys: Uint8Array[] = []
  readonly #charge: Cpu['charge']
  #counts = { reads: 0, writes: 0, relays: 0, bytes: 0 }
  #stride = 1
  #untilSample = 1

  constructor(cpu: Cpu | undefined) {
    this.#charge = cpu?.charge
  }

  /** `request` is given if its key may be sampled. */
  read(request?: ReadRequest): void {
    this.#counts.reads++
    this.#charge?.('read', 1)
    if (request !== undefined && --this.#untilSample === 0) this.#sample(request)
  }

  write(): void {
    this.#counts.writes++
    this.#charge?.('write', 1)
  }

  relay(sizeBytes: number): void {
    this.#counts.relays++
    this.#counts.bytes += sizeBytes
    this.#charge?.('relay', 1)
  }

  send(sizeBytes: number): void {
    this.#counts.bytes += sizeBytes
  }

  /** Returns the counts since the previous call. */
  take(): TrafficCounts {
    const counts = this.#counts
    this.#counts = { reads: 0, writes: 0, relays: 0, bytes: 0 }
    this.#stride = Math.max(1, Math.floor(counts.reads / KEYS_PER_PERIOD))
    this.#untilSample = Math.min(this.#untilSample, this.#stride)
    return counts
  }

  #sample(request: ReadRequest): void {
    const { readKeys } = this
    // The stride varies, or a client that cycles through its keys could always be sampled at the same one. It also
    // grows within a period, so that a sudden burst is not sampled in full.
    const stride = Math.max(this.#stride, Math.floor(this.#counts.reads / MAX_SAMPLED_KEYS))
    this.#untilSample = 1 + ((Math.imul(this.#counts.reads, 0x9e3779b1) >>> 8) % (2 * stride - 1))
    const key = 'compare' in request ? keysOfTransaction(request)[0]?.key : 'nowMs' in request ? undefined : request.key
    const partitionKey = key && partitionKeyOf(key)
    if (partitionKey === undefined || partitionKey.length > MAX_SPLIT_KEY_BYTES) return
    // Copied, because the key is a view of a connection's buffer.
    if (readKeys.push(new Uint8Array(partitionKey)) > MAX_SAMPLED_KEYS) readKeys.shift()
  }
}

export type ServerTraffic = {
  /** By group, for each serving replica. */
  readonly groups: Map<GroupId, Traffic>
  readonly relayed: Traffic
}
