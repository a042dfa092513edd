/** The `Disk` of one process incarnation. No operation completes after that process has crashed. */
import { err, failure, type FailureCode, ok, type Result } from '../../platform/base/index.ts'
import type { Disk } from '../../platform/world/index.ts'
import { openFile } from './disk-file.ts'
import { notFound, completeLater, type AttachedDisk, readWithFaults, diskError } from './disk-operation.ts'
import {
  type DiskState,
  isCountedAsStore,
  isFullFor,
  normalizePath,
  parentOf,
  type FileReplacement,
  setDurable,
  setName,
} from './disk-state.ts'
import type { SimHost } from './host.ts'
import { SimInode } from './inode.ts'

export function joinDisk(disk: DiskState, host: SimHost): Disk {
  const attached: AttachedDisk = { disk, host }
  return {
    open(given, { create, durable = false }, done) {
      if (!host.alive) return
      const path = normalizePath(given)
      if (!disk.files.has(path) && create && disk.directories.has(parentOf(path))) {
        setName(disk, path, new SimInode())
      }
      const inode = disk.files.get(path)
      completeLater(attached, { operation: 'open', path }, done, () =>
        inode === undefined ? notFound(disk, 'open', path) : ok(openFile(attached, path, inode, durable)),
      )
    },
    readWhole(given, limitBytes, done) {
      if (!host.alive) return
      const path = normalizePath(given)
      const item = disk.items
      completeLater(attached, { operation: 'read', path, sizeBytes: disk.files.get(path)?.size ?? 0 }, done, () => {
        const inode = disk.files.get(path)
        if (inode === undefined) return notFound(disk, 'open', path)
        if (inode.size <= limitBytes) return ok(readWithFaults(disk, inode, 0, inode.size, item))
        const sizes = { path, sizeBytes: inode.size, limitBytes }
        return err(failure('request-too-large', `${path} is larger than ${limitBytes} bytes`, sizes))
      })
    },
    replace(given, parts, done) {
      if (!host.alive) return
      const path = normalizePath(given)
      const inode = new SimInode(true)
      inode.write(0, parts)
      const isKnown = disk.directories.has(parentOf(path))
      const isFull = isFullFor(disk, isCountedAsStore(disk, path) ? 1 : inode.size)
      const replacement: FileReplacement = { path, inode }
      if (isKnown && !isFull) disk.replacements.add(replacement)
      const settle = (): Result<void> => {
        if (!isKnown) return notFound(disk, 'replace', path)
        if (isFull) return diskError(disk, 'disk-full', 'replace', path, 'ENOSPC')
        inode.sync()
        disk.files.set(path, inode)
        setDurable(disk, path)
        return ok()
      }
      const notBeforeMs = disk.replacedAtMs.get(path) ?? 0
      // The directory sync may fail after the rename, leaving the new content visible but not durable.
      const isRenamed = disk.effects.done(disk.items, 1) === 1
      const atEnd = (fault: FailureCode | undefined): void => {
        if (!disk.replacements.delete(replacement) || fault === undefined || fault === 'disk-full' || !isRenamed) return
        inode.sync()
        setName(disk, path, inode)
      }
      disk.replacedAtMs.set(
        path,
        completeLater(attached, { operation: 'replace', path, sizeBytes: inode.size }, done, settle, {
          notBeforeMs,
          atEnd,
        }),
      )
    },
    rename(from, to, done) {
      if (!host.alive) return
      const path = normalizePath(from)
      const inode = disk.files.get(path)
      if (inode !== undefined) {
        inode.complete()
        setName(disk, path, undefined)
        setName(disk, normalizePath(to), inode)
      }
      completeLater(attached, { operation: 'rename', path }, done, () =>
        inode === undefined ? notFound(disk, 'rename', path) : ok(),
      )
    },
    remove(given, done) {
      if (!host.alive) return
      const path = normalizePath(given)
      const existed = disk.files.has(path)
      if (existed) setName(disk, path, undefined)
      completeLater(attached, { operation: 'remove', path }, done, () =>
        existed ? ok() : notFound(disk, 'remove', path),
      )
    },
    list(given, done) {
      if (!host.alive) return
      const path = normalizePath(given)
      completeLater(attached, { operation: 'list', path }, done, () => {
        if (!disk.directories.has(path)) return notFound(disk, 'list', path)
        const names: string[] = []
        for (const known of [disk.directories, disk.files.keys()]) {
          for (const one of known)
            if (one !== '' && parentOf(one) === path) names.push(one.slice(one.lastIndexOf('/') + 1))
        }
        return ok(names.sort())
      })
    },
    makeDirectory(given, done) {
      if (!host.alive) return
      const path = normalizePath(given)
      completeLater(attached, { operation: 'make-directory', path }, done, () => {
        for (let made = path; !disk.directories.has(made); made = parentOf(made)) disk.directories.add(made)
        return ok()
      })
    },
    syncDirectory(given, done) {
      if (!host.alive) return
      const path = normalizePath(given)
      // A directory fsync makes durable only the entry changes made before it began.
      const began = [...disk.unsyncedNames]
        .filter(([name]) => parentOf(name) === path)
        .map(([name, change]) => [name, { change, inode: disk.files.get(name) }] as const)
      completeLater(attached, { operation: 'sync-directory', path }, done, () => {
        if (!disk.directories.has(path)) return notFound(disk, 'sync-directory', path)
        for (const [name, state] of began) setDurable(disk, name, state)
        return ok()
      })
    },
    lock(given, done) {
      if (!host.alive) return
      const path = normalizePath(given)
      completeLater(attached, { operation: 'lock', path }, done, () => {
        if (!disk.directories.has(path)) return notFound(disk, 'lock', path)
        if (disk.locked.has(path)) return err(failure('data-in-use', `${path} is in use by another process`, { path }))
        disk.locked.add(path)
        let isHeld = true
        return ok({
          release() {
            if (isHeld && host.alive) disk.locked.delete(path)
            isHeld = false
          },
        })
      })
    },
  }
}
