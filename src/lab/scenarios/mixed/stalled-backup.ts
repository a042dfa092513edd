/**
 * `skein backup create --space` of a sharded space, stalled between two reads while money moves and the shard splits. The check
 * `outcome` demands every account once, and their total.
 */
import { connectClient, type CallReport } from '../../../client/index.ts'
import { isShardedKey, saveShardedSpace, shardedSpacesIn } from '../../../ops/backup/formats/index.ts'
import { verifiedChunks } from '../../../ops/backup/index.ts'
import { SkeinError, text } from '../../../platform/base/index.ts'
import type { BackupPair } from '../../../protocol/wire/index.ts'
import type { OperatorStage } from './operator.ts'
import { hasCode } from './retry.ts'

const SPACE = 'savings'
/** One partition key, larger than the first page of a scan. */
const ACCOUNTS = Array.from({ length: 110 }, (_, i) => `ann/${1_000 + i}`)
const SPLIT_MS = 1_000
const STEPS = 8

export async function stalledBackup(operator: OperatorStage, processName: string): Promise<void> {
  const {
    stage: { simulation },
    client,
    pick,
    insist,
    perform,
    count,
  } = operator
  const space = client.space(SPACE, { kind: 'sharded' })
  /** The first half of the accounts owes this amount to the second, so the total is always 0. */
  const transfer = async (amount: number): Promise<unknown> => {
    const puts = ACCOUNTS.map((key, i) => space.op.put(key, String(i < ACCOUNTS.length / 2 ? -amount : amount)))
    return space
      .txn()
      .do(...puts)
      .commit()
  }
  await insist(async () => client.spaces.createSharded(SPACE)).catch((error: unknown) => {
    if (!hasCode(error, 'space-exists')) throw error
  })
  await insist(async () => transfer(1))

  const stall = async (): Promise<void> => {
    const resume = simulation.process(processName).pause()
    try {
      await transfer(2)
      await client.spaces.split(SPACE, 'n/')
      await simulation.sleep(SPLIT_MS)
      count('stalledBackups')
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
    } finally {
      resume()
    }
  }
  let stalled: Promise<void> | undefined
  const stallAtRead = pick('stall', [1, 2])
  await perform<readonly number[]>({
    title: `backup FILE --space ${SPACE}`,
    steps: STEPS,
    isAuxiliary: true,
    async run({ world, options }) {
      let reads = 0
      const onCall = (call: CallReport): void => {
        options.onCall?.(call)
        if (call.method === 'KV/Range' && ++reads === stallAtRead) stalled ??= stall()
      }
      const own = connectClient(world, { ...options, onCall })
      const shards = shardedSpacesIn(await own.spaces.list()).get(SPACE) ?? []
      const balances: number[] = []
      const onPairs = (pairs: readonly BackupPair[]): void => {
        for (const { value } of pairs.filter(isShardedKey)) balances.push(Number(text(value)))
      }
      const chunks = verifiedChunks(
        { world },
        saveShardedSpace(world, own, SPACE, shards, () => undefined),
        { onPairs },
      )
      while ((await chunks.next()).done !== true);
      return balances
    },
    async checkDone(balances) {
      const total = balances.reduce((sum, balance) => sum + balance, 0)
      return total === 0 && balances.length === ACCOUNTS.length
        ? []
        : [`it has ${balances.length} accounts with a total of ${total}`]
    },
  })
  await stalled
}
