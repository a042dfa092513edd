/** Runs `skein import` and `skein export`: reads the options, connects both stores, and prints the report. */
import { setTimeout as sleep } from 'node:timers/promises'
import { readFreeQuota, type Client } from '../../client/index.ts'
import type { MigrationClock, RedisConnection, Reporter } from '../../ops/migration/index.ts'
import {
  adviseSchedule,
  adviseUpsert,
  exportPostgresql,
  importBullmq,
  importRedis,
  REDIS_ENCODINGS,
  RemoteError,
} from '../../ops/migration/index.ts'
import { variable } from '../../platform/world/node/index.ts'
import { spaceName, withClient, withSpace } from '../client-session.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import { commandName } from '../command-name.ts'
import type { Parsed } from '../options.ts'
import { toJson, type Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { connectPostgresql, connectRedis } from './drivers.ts'
import { postgresqlHint, redisHint } from './remote-hints.ts'

const CLOCK: MigrationClock = { now: () => new Date(), sleep: (ms) => sleep(ms) }

export async function runImportBullmq(parsed: Parsed, output: Output): Promise<number> {
  const queue = onlyArgument(parsed, 'import bullmq QUEUE')
  const dryRun = parsed.flag('dry-run')
  const reporter = createReporter(output, 'is not moved')
  const [prefix, toBackend] = [parsed.text('prefix') ?? 'bull', parsed.flag('backend')]
  return withRedis(parsed, reporter, toBackend ? `${prefix}:${queue}/` : `${queue}/`, async (stores) => {
    const { moved, schedulers } = await importBullmq({
      ...stores,
      clock: CLOCK,
      reporter,
      queue,
      prefix,
      toBackend,
      dryRun,
      lossy: parsed.flag('lossy'),
      onRenamed: (bullmqId, skeinId) =>
        output.json
          ? output.object({ bullmqId, skeinId })
          : reporter.notice(`job ${JSON.stringify(bullmqId)} has the id ${JSON.stringify(skeinId)} in Skein`),
    })
    if (output.json) {
      const listed = schedulers.map(({ key, fields }) => ({ key, ...Object.fromEntries(fields) }))
      output.object({ dryRun, moved, problems: reporter.problems, schedulers: listed })
    } else {
      output.print(`${moved} jobs ${dryRun ? 'would be moved' : 'moved'}`)
      const { timeZone } = Intl.DateTimeFormat().resolvedOptions()
      for (const scheduler of schedulers) {
        const { call, differences } = toBackend
          ? adviseUpsert(scheduler, Date.now())
          : adviseSchedule(scheduler, timeZone)
        output.print(inOneLine(`recreate this job scheduler with queue.${call}`))
        for (const difference of differences) output.print(`  ${inOneLine(difference)}`)
      }
    }
    if (schedulers.length > 0 && !dryRun)
      reporter.notice(
        `${schedulers.length} job schedulers stay in Redis, and do not run while the BullMQ queue is paused`,
      )
    if (reporter.problems > 0 && !dryRun)
      reporter.notice('the BullMQ queue stays paused: queue.resume() lets its workers run what is left')
    return exitCode(reporter)
  })
}

export async function runImportRedis(parsed: Parsed, output: Output): Promise<number> {
  const prefix = onlyArgument(parsed, 'import redis PREFIX ("" for all keys)')
  const option = parsed.text('encoding') ?? 'text'
  const encoding =
    REDIS_ENCODINGS.find((encoding) => encoding === option) ??
    usage(`--encoding must be one of ${REDIS_ENCODINGS.join(', ')}, not ${JSON.stringify(option)}`)
  const dryRun = parsed.flag('dry-run')
  const reporter = createReporter(output, 'is not copied')
  const targetPrefix = parsed.text('to') ?? prefix.replaceAll(':', '/')
  return withRedis(parsed, reporter, targetPrefix, async (stores) => {
    const { copied, unchanged } = await importRedis({
      ...stores,
      clock: CLOCK,
      reporter,
      prefix,
      targetPrefix,
      encoding,
      dryRun,
      keepExisting: parsed.flag('keep-existing'),
      singleNode: parsed.flag('single-node'),
    })
    if (output.json) output.object({ dryRun, copied, unchanged, problems: reporter.problems })
    else output.print(`${copied} values ${dryRun ? 'would be copied' : 'copied'}`)
    return exitCode(reporter)
  })
}

export async function runExportPostgresql(parsed: Parsed, output: Output): Promise<number> {
  const prefix = onlyArgument(parsed, 'export postgresql PREFIX --table NAME')
  const table = parsed.text('table') ?? usage('name the table with --table NAME')
  const dryRun = parsed.flag('dry-run')
  const mode = dryRun ? 'dry-run' : parsed.flag('once') ? 'once' : 'follow'
  const reporter = createReporter(output, 'is not exported')
  const sql = await connectPostgresql(parsed.text('url') ?? variable('DATABASE_URL'))
  try {
    return await withSpace(parsed, async (client) => {
      await exportPostgresql({
        client,
        sql,
        clock: CLOCK,
        reporter,
        space: spaceName(parsed) ?? 'default',
        prefix,
        schema: parsed.text('schema'),
        table,
        mode,
        overwrite: parsed.flag('overwrite'),
        signal: sql.lost,
        onSynced(synced) {
          if (output.json) return output.object({ dryRun, ...synced, problems: reporter.problems })
          output.print(
            `${synced.type === 'resumed' ? 'goes on' : 'has compared everything'} at revision ${synced.revision}`,
          )
          if (synced.type === 'compared' && mode !== 'follow')
            output.print(`${synced.written} rows ${dryRun ? 'would be written' : 'written'}, ${synced.deleted} deleted`)
        },
      }).catch(explainRemote('PostgreSQL', postgresqlHint))
      sql.lost.throwIfAborted()
      return exitCode(reporter)
    })
  } finally {
    await sql.close()
  }
}

/** Returns a subcommand's single argument, which follows its name, or throws a usage error. */
function onlyArgument({ positionals: [, argument, ...rest] }: Parsed, form: string): string {
  return argument === undefined || rest.length > 0 ? usage(`usage: ${commandName()} ${form}`) : argument
}

type Stores = { readonly client: Client; readonly redis: RedisConnection; readonly freeBytes: number | undefined }

async function withRedis(
  parsed: Parsed,
  reporter: Reporter,
  targetPrefix: string,
  use: (stores: Stores) => Promise<number>,
): Promise<number> {
  const url = parsed.text('url') ?? variable('REDIS_URL') ?? ''
  if (url === '') usage('name the Redis server with --url redis://HOST:PORT/DATABASE, or set REDIS_URL')
  const redis = await connectRedis(url)
  try {
    return await withClient(parsed, async (cluster, { world, options, endpoints }) => {
      const space = spaceName(parsed)
      const dryRun = parsed.flag('dry-run')
      const connection = { ...options, endpoints: endpoints.addresses }
      const freeBytes = dryRun
        ? (await readFreeQuota(world, connection, { space, key: targetPrefix }))?.freeBytes
        : undefined
      const client = space === undefined ? cluster : cluster.space(space)
      const code = await use({ client, redis, freeBytes }).catch(explainRemote(`Redis at ${redis.address}`, redisHint))
      if (dryRun && freeBytes === undefined)
        reporter.notice('the quota is not checked: that needs permission to read the target prefix')
      return code
    })
  } finally {
    redis.close()
  }
}

const explainRemote =
  (store: string, hintFor: (error: unknown) => string | undefined) =>
  (error: unknown): never => {
    if (!(error instanceof RemoteError)) throw error
    const hint = hintFor(error) ?? 'Remove the cause, and run the command again: it resumes.'
    return refuse('invalid-request', `${store} says: ${error.message}`, hint)
  }

type CountingReporter = Reporter & { problems: number }

/** Reports each skipped item on stderr at once, so that an import or export that is killed has still named them. */
function createReporter(output: Output, verdict: string): CountingReporter {
  const reporter: CountingReporter = {
    problems: 0,
    problem(item, reason) {
      reporter.problems++
      output.progress(
        output.json ? toJson({ problem: { item, reason } }) : inOneLine(`skein: ${item} ${verdict}: ${reason}`),
      )
    },
    notice: (notice) => output.progress(output.json ? toJson({ notice }) : inOneLine(notice)),
  }
  return reporter
}

const exitCode = ({ problems }: CountingReporter): number => (problems === 0 ? EXIT.ok : EXIT.refused)
