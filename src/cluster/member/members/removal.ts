/** Handles removal from the cluster: the server stops and never restarts on this data directory. */
import type { Failure } from '../../../platform/base/index.ts'
import { lostDiskFailure, removedFailure } from './identity.ts'
import type { MemberState } from '../member.ts'

/** Retry interval for persisting the removal on a full disk. The server keeps running until it succeeds. */
const SAVE_RETRY_MS = 1_000

/** Stops a server that may have lost its disk, and records nothing. */
export function stopUntilRestart(member: MemberState): void {
  if (member.isLeaving) return
  member.isLeaving = true
  const reason = lostDiskFailure(member.identity.current, member.options.dataDirectory)
  member.world.diagnostics.log('error', 'lost-disk', { message: reason.message })
  member.onEvent({ type: 'removed', reason })
}

/**
 * Stops a server that must not vote or acknowledge anything more, even while it drains. It stops also if `save` fails,
 * because the next start meets the same evidence.
 */
export function stopDisconnected(member: MemberState, reason: Failure, save: (done: () => void) => void): void {
  if (member.isLeaving || member.isClosed) return
  member.isLeaving = true
  const { world, links } = member
  world.diagnostics.log('error', 'directory-refused', { code: reason.code, message: reason.message })
  // The caller may be a handler of these links.
  world.endOfTurn(() => links.close())
  save(() => member.onEvent({ type: 'removed', reason }))
}

/** Permanently stops a server that was removed, or that lost its disk and bootstrapped again. */
export function stopPermanently(member: MemberState, why: 'removed' | 'lostDisk', isBlank = false): void {
  if (member.isLeaving) return
  member.isLeaving = true
  const { world, options, identity } = member
  const reason = (why === 'removed' ? removedFailure : lostDiskFailure)(
    { ...identity.current, isBlank },
    options.dataDirectory,
  )
  world.diagnostics.log('error', why === 'removed' ? 'removed' : 'lost-disk', { message: reason.message })
  const save = (): void => {
    if (member.isClosed) return
    identity.change({ [why]: true, isBlank }, (saved) => {
      // Unless the removal is persisted, members removed together could elect their own leader after a restart.
      if (!saved.ok && saved.error.code === 'disk-full') world.clock.setTimer(SAVE_RETRY_MS, save)
      else member.onEvent({ type: 'removed', reason })
    })
  }
  save()
}
