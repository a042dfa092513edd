/** A file that a simulated process has open. */
import { concatBytes, invariant, ok, type Done, type FailureCode, type Result } from '../../platform/base/index.ts'
import type { DiskFile } from '../../platform/world/index.ts'
import type { DiskOperation } from './disk-effects.ts'
import { completeLater, type LaterOptions, type AttachedDisk, readWithFaults, diskError } from './disk-operation.ts'
import { isFullFor, freeBytes } from './disk-state.ts'
import type { SimInode } from './inode.ts'

export function openFile(attached: AttachedDisk, path: string, inode: SimInode, isDurable: boolean): DiskFile {
  const { disk, host } = attached
  let writing = false
  let isOpen = true
  disk.openFiles++
  const issue = (): boolean => {
    invariant(isOpen, 'disk-file-open', path)
    return host.alive
  }
  function exclusively(
    operation: 'write' | 'datasync' | 'truncate',
    sizeBytes: number,
    done: Done<void>,
    settle: () => Result<void>,
    { atStart, isInner }: Pick<LaterOptions, 'atStart' | 'isInner'> = {},
  ): void {
    writing = true
    const syncs = operation === 'datasync' || (operation === 'write' && isDurable)
    const atEnd = (fault: FailureCode | undefined): void => {
      writing = false
      if (fault !== undefined && fault !== 'disk-full' && syncs) inode.failSync()
    }
    completeLater(attached, { operation, path, sizeBytes }, done, settle, { atStart, atEnd, isInner })
  }
  function sync(done: Done<void>): void {
    exclusively('datasync', 0, done, () => {
      inode.sync()
      return ok()
    })
  }
  /** Loops over short reads until done or EOF, as `platform/world/node` does. */
  function readShort(offset: number, length: number, parts: readonly Uint8Array[], done: Done<Uint8Array>): void {
    const given = length > 0 ? 1 + disk.draws.integer(disk.items++, length) : 0
    const item = disk.items
    const piece = (): Result<Uint8Array> => ok(readWithFaults(disk, inode, offset, given, item))
    const goOn = (result: Result<Uint8Array>): void => {
      if (!result.ok) return host.enter(done, result)
      const all = [...parts, result.value]
      const left = length - result.value.length
      if (left > 0 && result.value.length > 0) return readShort(offset + result.value.length, left, all, done)
      return host.enter(done, ok(concatBytes(all)))
    }
    completeLater(attached, { operation: 'read', path, sizeBytes: given }, goOn, piece, { isInner: true })
  }
  const claim = (operation: DiskOperation): boolean => {
    invariant(!writing, 'one-write-in-flight', `${operation} of ${path}`)
    return issue()
  }
  return {
    path,
    write(offset, parts, done) {
      if (!claim('write')) return
      const size = parts.reduce((sum, part) => sum + part.length, 0)
      const growth = Math.max(0, offset + size - inode.size)
      const copies = disk.effects.copiesOnWrite()
      const isFull = isFullFor(disk, copies ? size : growth)
      const atStart = (fault: FailureCode | undefined): void => {
        if (!isFull && fault === undefined) return inode.write(offset, parts)
        // Without copy-on-write, a full disk still takes the overwritten bytes and as many new ones as fit.
        const isCut = isFull && !copies
        const leftBytes = isCut ? Math.max(0, size - growth + freeBytes(disk)) : disk.effects.done(disk.items, size)
        return inode.write(offset, [concatBytes(parts).subarray(0, leftBytes)])
      }
      const settle = (): Result<void> => (isFull ? diskError(disk, 'disk-full', 'write', path, 'ENOSPC') : ok())
      if (!isDurable) return exclusively('write', size, done, settle, { atStart })
      // A durable write is simulated as a write followed by an fsync, so a crash or a fault can strike in between.
      const written = (result: Result<void>): void => (result.ok ? sync(done) : host.enter(done, result))
      return exclusively('write', size, written, settle, { atStart, isInner: true })
    },
    read(offset, length, done) {
      if (!issue()) return
      if (disk.effects.hasShortReads()) return readShort(offset, length, [], done)
      const item = disk.items
      completeLater(attached, { operation: 'read', path, sizeBytes: length }, done, () =>
        ok(readWithFaults(disk, inode, offset, length, item)),
      )
    },
    datasync(done) {
      if (claim('datasync')) sync(done)
    },
    truncate(sizeBytes, done) {
      if (!claim('truncate')) return
      inode.truncate(sizeBytes)
      exclusively('truncate', 0, done, () => ok())
    },
    size(done) {
      if (issue()) completeLater(attached, { operation: 'size', path }, done, () => ok(inode.size))
    },
    close(done) {
      if (!issue()) return
      isOpen = false
      disk.openFiles--
      completeLater(attached, { operation: 'close', path }, done, () => ok())
    },
  }
}
