/** Opens a log. Everything that recovery reports is made durable before the caller gets it. */
import { err, ok, type Done, type Result } from '../../platform/base/index.ts'
import { SECTOR_BYTES, type DiskFile, type World } from '../../platform/world/index.ts'
import { damaged } from './corruption-error.ts'
import { segmentName } from './format.ts'
import { Log } from './log.ts'
import { FIRST_RECORDED_SEGMENT, recordNewest } from './newest-segment.ts'
import { payloadAt } from './read-entries.ts'
import { type RecoveredLog, recoverLog } from './recovery.ts'
import type { LogOptions, WriteAheadLog } from './types.ts'

/**
 * Opens the log in `options.directory`. Failures: `log-damaged` with file and offset in its details, `data-newer`, or
 * an error of the disk.
 */
export function openLog(world: World, options: LogOptions, done: (result: Result<WriteAheadLog>) => void): void {
  const { disk } = world
  const { directory } = options
  disk.makeDirectory(directory, (made) => {
    if (!made.ok) return done(made)
    recoverLog(world, directory, (recovered) => {
      if (!recovered.ok) return done(recovered)
      const found = recovered.value
      removeUnfinished(world, directory, found, (removed) => {
        if (!removed.ok) return done(removed)
        // Sync the WAL directory: after a crash, the segments' directory entries may not be durable yet.
        disk.syncDirectory(directory, (synced) => {
          if (!synced.ok) return done(synced)
          const last = found.segments.at(-1)
          if (last === undefined) return done(ok(new Log(world, options, found, undefined)))
          disk.open(`${directory}/${segmentName(last.number)}`, { create: false, durable: true }, (opened) => {
            if (!opened.ok) return done(opened)
            settleEnd(world, directory, opened.value, found, (settled) => {
              if (settled.ok) done(ok(new Log(world, options, found, opened.value)))
              else opened.value.close(() => done(settled))
            })
          })
        })
      })
    })
  })
}

/**
 * Makes the WAL's tail durable and records the newest segment, which a crash or an older version may have left
 * unrecorded. On a full disk the server starts anyway and records the next segment.
 */
function settleEnd(world: World, directory: string, file: DiskFile, found: RecoveredLog, done: Done<void>): void {
  const last = found.segments.at(-1)?.number ?? 0
  settleTail(world, file, found, (settled) => {
    if (!settled.ok || last <= found.noted || last < FIRST_RECORDED_SEGMENT) return done(settled)
    return recordNewest(world, directory, last, (noted) =>
      done(noted.ok || noted.error.code === 'disk-full' ? ok() : noted),
    )
  })
}

function removeUnfinished(world: World, directory: string, { unfinished }: RecoveredLog, done: Done<void>): void {
  if (unfinished === undefined) return done(ok())
  world.diagnostics.log('warn', 'log-segment-unfinished', { segment: unfinished })
  world.disk.remove(`${directory}/${segmentName(unfinished)}`, done)
}

/** Truncates a torn tail, rewrites the last batch (`recovery.ts` says why), and syncs. */
function settleTail(world: World, file: DiskFile, found: RecoveredLog, done: Done<void>): void {
  const { rewrite, isTorn, segments } = found
  const last = segments.at(-1)
  if (last === undefined || rewrite === undefined) return done(ok())
  const settle = (): void => {
    file.read(rewrite.offset, rewrite.sizeBytes, (read) => {
      if (!read.ok) return done(read)
      // Verify the last batch again before rewriting it, so that a read error is not written back to disk.
      const at = rewrite.offset === 0 ? SECTOR_BYTES : 0
      if (payloadAt(world, read.value, at, last.salt) === undefined)
        return done(
          err(damaged(file.path, rewrite.offset + at, 'the last batch was valid a moment ago, and is now corrupt')),
        )
      return file.write(rewrite.offset, [read.value], (written) => {
        if (!written.ok) return done(written)
        file.datasync(done)
      })
    })
  }
  if (!isTorn) return settle()
  world.probe?.('log-tail-cut')
  world.diagnostics.log('warn', 'log-tail-cut', { file: file.path, offset: last.endBytes })
  file.truncate(last.endBytes, (cut) => {
    if (!cut.ok) return done(cut)
    last.fileBytes = last.endBytes
    settle()
  })
}
