/** `skein compact`, and a small quota that fills up, from which the operator recovers as the manual advises. */
import { codecs } from '../../../client/index.ts'
import { backupsOf, completeBackup } from './backup-model.ts'
import type { Command } from './command.ts'
import { consult } from './operator-doctor.ts'
import { type MixedOperator, type OperatorStage, spaceOf } from './operator.ts'
import { hasCode } from './retry.ts'

const MAX_KEPT_REVISIONS = 30
const QUOTA_BYTES = 600_000
const BALLAST = 'ballast/'
const BALLAST_BYTES = 50_000
/** Twice the quota. */
const MAX_BALLAST_KEYS = (2 * QUOTA_BYTES) / BALLAST_BYTES
const MAX_FULL_MS = 1_500
const NEGLECT_CHANCE = 0.25
const NEGLECT_MS = 120_000

export const COMPACT: MixedOperator = {
  name: 'compact',
  rounds: 3,
  start: ({ client, mix, shared, draw, insist, perform, report, skip }) => ({
    async act() {
      const space = spaceOf(client, shared.name)
      const readAt = async (revision: number) => insist(async () => space.range({ key: BALLAST, revision }))
      const newestRevision = (await readAt(0)).header?.revision ?? 0
      const drawn = newestRevision - Math.floor(draw('kept') * MAX_KEPT_REVISIONS)
      const revision = Math.max(drawn, shared.compactedRevision + 1, 2)
      // An idle space gets the history that is missing.
      try {
        for (let latest = newestRevision; latest < revision;)
          latest = (await insist(async () => space.put('compacted', ''))).revision
      } catch (error) {
        if (!hasCode(error, 'quota-exceeded')) throw error
        return skip('the space is full')
      }
      const isReadable = async (at: number): Promise<boolean> =>
        readAt(at).then(
          () => true,
          (error: unknown) => {
            if (!hasCode(error, 'compacted')) throw error
            return false
          },
        )
      const isAlone = mix.retentionMs === undefined && !mix.operators.includes('quota')
      const differences = async (): Promise<readonly string[]> => {
        if (await isReadable(revision - 1)) return [`revision ${revision - 1} can still be read`]
        return isAlone && !(await isReadable(revision)) ? [`revision ${revision} is gone too`] : []
      }
      const title = `compact ${revision}`
      const result = await perform({
        title,
        steps: 1,
        run: async (process) => shared.compact(process.client, revision),
        // The CLI explains that there is nothing to do.
        allows: ({ code }) => code === 'compacted',
        tookEffect: (_error, wasInterrupted) => wasInterrupted,
        checkDone: differences,
      })
      if (result.type !== 'refused') return
      for (const problem of await differences()) report(`outcome: ${title}: it is refused, but ${problem}`)
      if (!isAlone && !result.wasInterrupted) skip('another compaction was faster')
    },
  }),
}

export const QUOTA: MixedOperator = {
  name: 'quota',
  server: { quotaBytes: QUOTA_BYTES },
  shape(drawn) {
    // Servers with a retention keep that much history even if it fills the quota.
    const { retentionMs: _, ...byQuota } = drawn
    return byQuota
  },
  start: (operator) => ({
    async act() {
      await fill(operator)
      await operator.stage.simulation.sleep(operator.draw('full') * MAX_FULL_MS)
      await operator.perform(recovery(operator))
    },
    async settle() {
      if (operator.draw('neglect') < NEGLECT_CHANCE) await neglect(operator)
      // The space may also have filled up again if an undo that was killed still pins its history.
      await operator.perform(recovery(operator))
    },
  }),
}

/** Leaves the space full for minutes. Reads, backups and other spaces must go on, and `doctor` must find it. */
async function neglect(operator: OperatorStage): Promise<void> {
  const { stage, client, shared, insist, report, count } = operator
  const space = spaceOf(client, shared.name)
  await fill(operator)
  await stage.simulation.sleep(NEGLECT_MS)
  await insist(async () => space.range({ prefix: BALLAST, countOnly: true }))
  if (shared.name !== 'default') await insist(async () => client.put('bystander', ''))
  await completeBackup(operator, backupsOf(operator, 'quota'))
  // An automatic compaction may have made room.
  if ((await insist(async () => space.maintenance.alarms())).length === 0) return
  count('neglected')
  const findings = (await consult(operator, stage.cluster)) ?? []
  if (!findings.some(({ what, fix }) => /quota|NOSPACE/.test(what + fix)))
    report(`doctor-healthy: no finding names the quota, but ${shared.name} has been full for minutes`)
}

/** Writes large values until the space is full. */
async function fill({ client, shared, insist, report, count }: OperatorStage): Promise<void> {
  const ballast = spaceOf(client, shared.name).with({ codec: codecs.bytes, prefix: BALLAST })
  try {
    for (let i = 0; i < MAX_BALLAST_KEYS; i++)
      await insist(async () => ballast.put(String(i), new Uint8Array(BALLAST_BYTES)))
    report(`quota: ${MAX_BALLAST_KEYS * BALLAST_BYTES} bytes were written, and the quota is ${QUOTA_BYTES}`)
  } catch (error) {
    if (!hasCode(error, 'quota-exceeded')) throw error
    count('filled')
  }
}

/** The manual's steps for `quota-exceeded`. They have worked once the space accepts a write. */
function recovery({ stage, shared }: OperatorStage): Command<unknown> {
  return {
    title: `del --prefix ${BALLAST} && skein compact && skein defrag && skein alarm disarm`,
    steps: 5,
    async run({ client }) {
      const space = spaceOf(client, shared.name)
      const { revision } = await space.deleteRange({ prefix: BALLAST })
      await shared.compact(client, revision).catch((error: unknown) => {
        if (!hasCode(error, 'compacted')) throw error
      })
      // A server that fails, or has no replica, frees nothing. The write below shows whether the others sufficed.
      const running = stage.cluster.servers.filter((server) => server.running !== undefined)
      await Promise.allSettled(running.map(async ({ address }) => space.maintenance.defragment(address)))
      await space.maintenance.disarm()
      return space.put('recovered', '')
    },
    // A server that lags has not freed its space yet, and raises the alarm again.
    retries: ({ code }) => code === 'quota-exceeded',
  }
}
