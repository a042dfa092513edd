/**
 * The interfaces to everything outside a server's memory: clock, network, disk and chance. `world/node/` implements
 * them with Node.js, and `lab/` simulates them. Begin with `network.ts` and `disk.ts`, whose contracts the servers rely
 * on.
 *
 * Promises: (1) whatever could differ between two runs comes through one of these interfaces; (2) no callback is called
 * before the function that it was passed to has returned; (3) every callback runs in a turn of its own, after which the
 * callbacks of `endOfTurn` run; (4) errors are values.
 * Never: retries, deadlines and formats. They are up to the code that uses the interfaces.
 * Source: the deterministic simulation of FoundationDB (Zhou et al., SIGMOD 2021, section 4).
 */
import type { InvariantViolation } from '../base/index.ts'
import type { Clock } from './clock.ts'
import type { Diagnostics } from './diagnostics.ts'
import type { Disk } from './disk.ts'
import type { Network } from './network.ts'
import type { PasswordHashes } from './passwords.ts'
import type { ProbeName } from './probe.ts'
import type { Random } from './random.ts'
import type { OpenSigner } from './signatures.ts'
import type { Tracing } from './tracing.ts'
import type { Vitals } from './vitals.ts'
import type { OffsetAt } from './zones.ts'

export { addressOfUrl, addressProblem, formatAddress, isHostName, isLoopback, parseAddress } from './addresses.ts'
export type { Clock, Timer } from './clock.ts'
export type { Diagnostics, LogFields, LogLevel } from './diagnostics.ts'
export type { DirectoryLock, Disk, DiskFile } from './disk.ts'
export { LOST_AND_FOUND, SECTOR_BYTES } from './disk.ts'
export type {
  Address,
  CertificateRules,
  Connection,
  ConnectionHandlers,
  DialOptions,
  Listener,
  ListenOptions,
  Network,
  TlsIdentity,
  TlsOptions,
  Validity,
} from './network.ts'
export type { PasswordHashes } from './passwords.ts'
export { type ProbeName, PROBES } from './probe.ts'
export type { Random } from './random.ts'
export type { SignatureKeys, Signer } from './signatures.ts'
export type { Span, Tracing } from './tracing.ts'
export type { Vitals } from './vitals.ts'
export type { OffsetAt } from './zones.ts'

/** Computes one digest of bytes that come in pieces. */
export type Hasher = {
  readonly update: (bytes: Uint8Array) => unknown
  /** Returns the digest of all pieces. Call it once, after the last one. */
  readonly digest: () => Uint8Array
}

/** The room on a file system, for everybody who writes there. */
export type DiskSpace = { readonly freeBytes: number; readonly sizeBytes: number }

export interface World {
  readonly clock: Clock
  readonly network: Network
  readonly disk: Disk
  readonly random: Random
  readonly passwords: PasswordHashes
  readonly diagnostics: Diagnostics
  /**
   * Runs `callback` once, after all inputs that were already waiting have been handled, so that their work can be done
   * in one batch. In Node.js this is the check phase, in the simulator the end of the event. Callbacks run in the order
   * of the calls. A callback that is added while others run waits for the end of the next turn, which then follows at
   * once.
   */
  endOfTurn(callback: () => void): void
  /** CRC-32 (IEEE 802.3, as in zlib), continuing from `seed`. */
  readonly checksum: (bytes: Uint8Array, seed?: number) => number
  /**
   * Computes the authentication code of data that members send each other: at least 16 bytes, which cannot be computed
   * without the key. Node.js supplies HMAC-SHA256 (RFC 2104) of the joined parts. The simulator supplies a cheaper
   * digest, because nobody forges messages there. Undefined on platforms without a synchronous HMAC: callers then use
   * the one written in TypeScript, which takes ten times as long.
   */
  readonly authenticate?: (key: Uint8Array, parts: readonly Uint8Array[]) => Uint8Array
  /**
   * Compresses bytes in the format gzip (RFC 1952), at a level from 1, the quickest, to 9. Undefined in the simulator.
   */
  readonly gzip?: (bytes: Uint8Array, level: number) => Uint8Array
  /**
   * Begins a digest that other programs demand. Undefined in the simulator: callers then use those written
   * in TypeScript.
   */
  readonly hasher?: (name: 'md5' | 'sha1' | 'sha256') => Hasher
  /** Undefined in the simulator. */
  readonly openSigner?: OpenSigner
  /**
   * Tells people which process this is, on one line, by its service, host and process id. Undefined in the simulator.
   */
  readonly processName?: string
  /** Called when a marked place in the code is reached, so that the lab can count them. Undefined outside the lab. */
  readonly probe?: (name: ProbeName) => void
  /** Records spans of calls. Undefined if the application does not use OpenTelemetry. */
  readonly tracing?: Tracing
  /**
   * Measures the process and the disk that holds `directory`, from the first call on. Undefined in the simulator, which
   * has no process to measure.
   */
  readonly vitals?: (directory: string) => Vitals
  /**
   * Returns the room on the disk that holds `directory`, as it was a moment ago. Undefined as long as the system has
   * not said it, which it begins to do at the first call.
   */
  readonly diskSpace?: (directory: string) => DiskSpace | undefined
  /**
   * Warns the application of something that went wrong where no call can say so. In Node.js this is a warning of the
   * process, which an application can listen for. Undefined in the simulator.
   */
  readonly warn?: (code: string, message: string) => void
  /**
   * Looks up the clocks of a time zone, such as `Europe/Berlin`. Returns undefined if the zone is not known. Undefined
   * in the simulator, whose machines have no table of zones.
   */
  readonly zone?: (name: string) => OffsetAt | undefined
  /**
   * Stops this server because an invariant is broken or data is damaged, so that going on would be unsafe. The server
   * gets no more events. The command exits, an application with an embedded server gets an event, and the lab records a
   * finding.
   */
  fail(violation: InvariantViolation): void
}
