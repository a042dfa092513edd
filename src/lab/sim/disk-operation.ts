/** Schedules simulated disk operations, with latency and injected errors. */
import { err, failure, type FailureCode, type Result, type Done } from '../../platform/base/index.ts'
import type { DiskOperation } from './disk-effects.ts'
import type { DiskState } from './disk-state.ts'
import type { SimHost } from './host.ts'
import type { SimInode } from './inode.ts'
import { digestOf } from './trace.ts'

/** A disk with the process incarnation that uses it. */
export type AttachedDisk = { readonly disk: DiskState; readonly host: SimHost }

/** One simulated disk operation: its kind, path and size in bytes. */
export type Step = { readonly operation: DiskOperation; readonly path: string; readonly sizeBytes?: number }

export type LaterOptions = {
  readonly notBeforeMs?: number
  /** Called when the disk operation starts, with the injected error that it will fail with, if any. */
  readonly atStart?: ((fault: FailureCode | undefined) => void) | undefined
  readonly atEnd?: (fault: FailureCode | undefined) => void
  /**
   * True for an intermediate step of a larger disk operation, whose callback runs without an event-loop turn of the
   * process.
   */
  readonly isInner?: boolean | undefined
}

/**
 * Completes a disk operation after its latency, with `settle`'s result or an injected error. `atEnd` runs in both
 * cases. Returns the completion time.
 */
export function completeLater<T>(
  { disk, host }: AttachedDisk,
  { operation, path, sizeBytes = 0 }: Step,
  done: Done<T>,
  settle: () => Result<T>,
  { notBeforeMs = 0, atStart, atEnd, isInner = false }: LaterOptions = {},
): number {
  const { effects } = disk
  const { scheduler, trace } = disk.core
  const code = disk.fault?.(operation, path) ?? (effects.fails(operation, disk.items) ? 'disk-failed' : undefined)
  atStart?.(code)
  const atMs = Math.max(scheduler.nowMs + delayMs(disk, operation, sizeBytes), notBeforeMs)
  const finish = (): void => {
    if (!host.alive) return
    atEnd?.(code)
    if (code !== undefined) disk.hasFailed = true
    const result = code === undefined ? settle() : diskError<T>(disk, code, operation, path, 'EIO')
    const content: unknown = result.ok ? result.value : undefined
    const digest = content instanceof Uint8Array ? digestOf(content) : 0
    trace.add('disk', host.process, sizeBytes, result.ok ? 1 : 0, digest)
    if (isInner) done(result)
    else host.enter(done, result)
  }
  scheduler.at(atMs, () => effects.afterStall(finish))
  return atMs
}

/** Reads a copy of a file's bytes, with one bit flipped if a read fault is injected. */
export function readWithFaults(
  disk: DiskState,
  inode: SimInode,
  offset: number,
  length: number,
  item: number,
): Uint8Array {
  const bytes = inode.read(offset, length)
  const wrong = disk.effects.misread(item, bytes.length)
  if (wrong === undefined || !inode.isNoticeable(offset + wrong.at)) return bytes
  bytes[wrong.at] = (bytes[wrong.at] as number) ^ (1 << wrong.bit)
  disk.hasFailed = true
  return bytes
}

export function diskError<T>(
  disk: DiskState,
  code: FailureCode,
  operation: DiskOperation,
  path: string,
  errno: string,
): Result<T> {
  if (code === 'disk-full') disk.fullAtMs = disk.core.scheduler.nowMs
  return err(failure(code, `${operation} of ${path} failed: ${errno}`, { operation, path, errno }))
}

export function notFound<T>(disk: DiskState, operation: DiskOperation, path: string): Result<T> {
  return diskError(disk, 'not-found', operation, path, 'ENOENT')
}

function delayMs(disk: DiskState, operation: DiskOperation, sizeBytes: number): number {
  const { minMs, maxMs, syncMinMs, syncMaxMs, bytesPerMs } = disk.profile
  const u = disk.draws.fraction(disk.items++)
  const syncs = operation === 'datasync' || operation === 'replace' || operation === 'sync-directory'
  const seekMs = syncs ? syncMinMs + (syncMaxMs - syncMinMs) * u : minMs + (maxMs - minMs) * u
  return seekMs * disk.effects.slower() + sizeBytes / bytesPerMs
}
