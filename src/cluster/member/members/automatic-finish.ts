/**
 * Finishes the upgrade of embedded servers, which have no operator, once every member has run this version for a day.
 *
 * Each member counts its own uptime in the file `upgrade`, and then consents in an `UpgradeNotice`. The file names the
 * process that wrote it, so the count restarts after any process that did not: that was a rollback. It is not part of
 * `identity.json`, because tools such as nodemon restart an application whenever a JSON file changes.
 *
 * The count also restarts while a process of the previous release shares the directory, which could not open it afterwards.
 */
import { MAX_SUPPORTED_LEVEL, ok, text, utf8, type Done, type MemberId } from '../../../platform/base/index.ts'
import { FIRST_POLL_MS, type StepDone } from '../../../platform/tasks/index.ts'
import type { MemberState } from '../member.ts'

const FINISH_AFTER_MS = 86_400_000
const FILE = 'upgrade'
const MAX_FILE_BYTES = 256
const MAX_SAVE_EVERY_MS = 600_000

function lineOf({ world }: MemberState, incarnation: bigint | undefined, uptimeMs: number): string {
  const fields = `${uptimeMs} ${incarnation} ${MAX_SUPPORTED_LEVEL}`
  return `${fields} ${world.checksum(utf8(fields))}\n`
}

/** The uptime that earlier processes of this version have counted without a gap. */
function readUptime(member: MemberState, done: (uptimeMs: number) => void): void {
  member.world.disk.readWhole(`${member.options.dataDirectory}/${FILE}`, MAX_FILE_BYTES, (read) => {
    const line = read.ok ? text(read.value) : ''
    const uptimeMs = Number.parseInt(line, 10)
    done(line === lineOf(member, member.identity.current.previousIncarnation, uptimeMs) ? uptimeMs : 0)
  })
}

function saveUptime(member: MemberState, uptimeMs: number, done: Done<void>): void {
  const line = lineOf(member, member.identity.current.incarnation, uptimeMs)
  member.world.disk.replace(`${member.options.dataDirectory}/${FILE}`, [utf8(line)], done)
}

/** A peer's consent counts only while it is connected: an absent one may be starting the previous release. */
function peersWithoutConsent({ metadata, self, links, upgradeNotices }: MemberState): readonly string[] {
  const members = metadata()?.status().membership.members ?? []
  const consents = (id: MemberId): boolean => links.isUp(id, 'control') && upgradeNotices.of(id).mayFinish
  return members.filter(({ id }) => id !== self && !consents(id)).map(({ id, name }) => name || id.toString(16))
}

export function startAutomaticFinish(member: MemberState): void {
  const { world, options, settings, levels, tasks, upgradeNotices } = member
  if (options.isEmbedded !== true || options.autoFinishUpgrade === false) return
  if (levels.current >= MAX_SUPPORTED_LEVEL || levels.isClusterNew()) return
  let uptimeMs: number | undefined
  let countedAtMs = world.clock.monotonicMs()
  let olderCallers = 0
  let reported = ''

  const remainingMs = (): number => (options.tuning?.finishAfterMs ?? FINISH_AFTER_MS) - (uptimeMs ?? 0)
  const isDue = (): boolean => !member.isGuest && !member.isClosed && remainingMs() <= 0

  const finish = (ended: StepDone, delayMs: number): void => {
    upgradeNotices.announce({ mayFinish: true })
    const awaited = peersWithoutConsent(member)
    if (awaited.length > 0) {
      if (awaited.join() !== reported) world.diagnostics.log('info', 'upgrade-awaits', { members: awaited.join() })
      reported = awaited.join()
      return ended(ok(), delayMs)
    }
    return levels.raise(MAX_SUPPORTED_LEVEL, world.clock.monotonicMs() + settings.requestTimeoutMs, (raised) => {
      if (raised.ok) world.diagnostics.log('info', 'upgrade-finished', { level: MAX_SUPPORTED_LEVEL })
      ended(raised, 0)
    })
  }

  const step = (ended: StepDone): void => {
    if (levels.current >= MAX_SUPPORTED_LEVEL) return task.end()
    if (uptimeMs === undefined)
      return readUptime(member, (storedMs) => {
        uptimeMs ??= storedMs
        if (!member.isClosed) step(ended)
      })
    // A guest is a script or a shell, which says nothing about the application's version. It only keeps the count.
    const nowMs = world.clock.monotonicMs()
    if (!member.isGuest && olderCallers === 0) uptimeMs += Math.floor(nowMs - countedAtMs)
    countedAtMs = nowMs
    // Short at first, so that a process that runs for a minute counts at least half of it.
    const saveInMs = Math.min(nowMs - member.startedMs, MAX_SAVE_EVERY_MS)
    const delayMs = Math.max(FIRST_POLL_MS, remainingMs() > 0 ? Math.min(saveInMs, remainingMs()) : saveInMs)
    return saveUptime(member, uptimeMs, (saved) =>
      saved.ok && isDue() ? finish(ended, delayMs) : ended(saved, delayMs),
    )
  }
  const task = tasks.begin({ name: 'finish-upgrade', everyMs: MAX_SAVE_EVERY_MS, step })
  task.wake()

  const restartCount = (change: number): void => {
    olderCallers += change
    uptimeMs = 0
    countedAtMs = world.clock.monotonicMs()
    if (member.isClosed) return
    upgradeNotices.announce({ mayFinish: false })
    task.wake()
  }
  member.onOlderCaller = () => {
    restartCount(1)
    return () => restartCount(-1)
  }
}
