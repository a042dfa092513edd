/** `skein backup` and `skein backup prune`. The scenario `backups` has them race for one target. */
import type { BackupContext, Manifest, PruneReport, SaveReport } from '../../../ops/backup/index.ts'
import { listSnapshots, prune, readManifests } from '../../../ops/backup/index.ts'
import { BackupDirectory } from '../backup-commands.ts'
import { backupsOf, completeBackup, savedContents, type SavedKind } from './backup-model.ts'
import { CHAIN, chainProblems, isLink, whileChainGrows } from './causal-chain.ts'
import { type MixedOperator, type OperatorStage, spaceOf } from './operator.ts'
import { stalledBackup } from './stalled-backup.ts'

const STALL_CHANCE = 0.5

export const BACKUP: MixedOperator = {
  name: 'backup',
  rounds: 2,
  start(operator) {
    const { client, shared, workloads, insist, perform } = operator
    const { command, context, damage } = backupsOf(operator, 'backup')
    const strong = new Set([shared.name, ...workloads.flatMap(({ kind, name }) => (kind === 'strong' ? [name] : []))])
    return {
      async act(round) {
        const revisions = new Map<string, number>()
        for (const name of strong) {
          const { header } = await insist(async () => spaceOf(client, name).range({ key: '/', countOnly: true }))
          revisions.set(name, header?.revision ?? 0)
        }
        const spaces = new Set([...strong, ...workloads.flatMap(({ kind, name }) => (kind === 'bucket' ? [] : [name]))])
        const checkDone = async (report: SaveReport): Promise<readonly string[]> => [
          ...omissionsOf(report, spaces, revisions),
          ...(await damage()),
        ]
        const result = await whileChainGrows(operator, async () => perform({ ...command, checkDone }))
        if (result.type === 'done') await checkChain(operator, context, result.report)
        if (round === 1 && operator.draw('stalled') < STALL_CHANCE) await stalledBackup(operator, 'backup')
      },
    }
  },
}

async function checkChain(operator: OperatorStage, context: BackupContext, report: SaveReport): Promise<void> {
  const lengthOf = async (name: string, kind: SavedKind): Promise<number | undefined> => {
    const contents = await savedContents(context, report.manifest, name, kind)
    return contents && Array.from(contents.keys()).filter(isLink).length
  }
  const lengths = {
    data: await lengthOf(CHAIN.data, 'strong'),
    shards: await lengthOf(CHAIN.shards, 'sharded'),
    bucket: undefined,
    jobs: await lengthOf(CHAIN.jobs, 'strong'),
  }
  for (const problem of chainProblems(report, lengths, true)) operator.report(problem)
  if (lengths.jobs !== undefined) operator.count(report.manifest.instant?.isCommon === true ? 'instants' : 'no instant')
}

/** A snapshot has every space, with all writes from before the command, or says that it has not. */
function omissionsOf(
  { manifest, lacksObjects }: SaveReport,
  spaces: ReadonlySet<string>,
  revisions: ReadonlyMap<string, number>,
): readonly string[] {
  const omitted = [...spaces].flatMap((name) => {
    if (manifest.staleSpaces?.some((stale) => stale.name === name) === true) return []
    const saved = manifest.spaces.find((space) => space.name === name)
    if (saved === undefined) return [`the space ${name} is missing`]
    const written = revisions.get(name) ?? 0
    return saved.revision >= written
      ? []
      : [`${name} is saved at revision ${saved.revision}, but had ${written} before`]
  })
  return manifest.files === undefined && lacksObjects === undefined ? [...omitted, 'the objects are missing'] : omitted
}

const PRUNE_STEPS = 6
const CONTENT = /^(?:pieces|chunks)\//

export const PRUNE: MixedOperator = {
  name: 'prune',
  rounds: 2,
  start(operator) {
    const { pick, perform, count, skip } = operator
    const directory = new BackupDirectory()
    const backups = backupsOf(operator, 'prune', directory)
    const { context, within, damage } = backups
    const stored = (): readonly string[] => [...directory.files.keys()].filter((name) => CONTENT.test(name)).toSorted()
    return {
      async act() {
        if ((await completeBackup(operator, backups)) === undefined) return
        const listed = await readManifests(context)
        const times = listed.map(({ manifest }) => manifest?.beganMs ?? 0)
        const beforeMs = pick('retention', times) + 1
        // The newest snapshot is complete, so it supersedes all others. One made after a recent one is recent too.
        const firstKept = times.findIndex((ms, i) => ms >= beforeMs || i === times.length - 1)
        // Unless it has found a restore unfinished: `abandoned-restore.ts` checks that prune.
        if (listed.at(-1)?.manifest?.staleSpaces !== undefined) return skip('a restore is unfinished')
        const expired = listed.slice(0, firstKept).map(({ name }) => name)
        const retained = listed.slice(firstKept)
        const harm = async (): Promise<readonly string[]> => {
          const left = await listSnapshots(context)
          const lost = retained.filter(({ name }) => !left.includes(name))
          return [...lost.map(({ name }) => `${name} is gone before its time`), ...(await damage())]
        }
        await perform<PruneReport>({
          title: 'backup prune DIR --keep N',
          steps: PRUNE_STEPS,
          isAuxiliary: expired.length === 0,
          run: async (process) => within(process, async (own) => prune(own, { beforeMs, owner: 'the operator' })),
          retries: ({ code }) => code === 'data-in-use',
          state: async () => [...(await listSnapshots(context)), ...stored()].join('\n'),
          async checkUnharmed() {
            directory.exit('prune')
            return harm()
          },
          async checkDone({ forgotten, kept }, isFirst) {
            if (expired.length > 0) count('pruned')
            const left = await listSnapshots(context)
            const problems = expired.filter((name) => left.includes(name)).map((name) => `${name} is still there`)
            if (kept.join() !== left.join()) problems.push(`it reports ${kept.join()} as kept, and left ${left.join()}`)
            if (isFirst && forgotten.join() !== expired.join())
              problems.push(`it reports ${forgotten.join()} as forgotten, not ${expired.join()}`)
            const used = retained.flatMap(({ manifest }) => (manifest === undefined ? [] : piecesOf(manifest)))
            const unused = stored().find((name) => name.startsWith('pieces/') && !used.some((id) => name.endsWith(id)))
            if (unused !== undefined) problems.push(`no snapshot needs ${unused}, and it is still there`)
            return [...problems, ...(await harm())]
          },
        })
      },
    }
  },
}

const piecesOf = ({ spaces, files }: Manifest): readonly string[] => [
  ...spaces.flatMap(({ pieces }) => pieces),
  ...(files?.listings ?? []).flatMap((listing) => listing.map(({ id }) => id)),
]
