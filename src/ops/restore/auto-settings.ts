/**
 * The `settings` key that servers write when they begin to pack a queue. A worker causes it by merely connecting, so it
 * is no data that a restore must refuse or keep.
 */
import { codecs, withoutRestoreMark, type Client, type Operation } from '../../client/index.ts'
import { equalBytes, latin1, utf8 } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { areQueueSettings, isAutoBatched, jsonObjectIn, MAX_SETTINGS_BYTES } from '../../protocol/wire/index.ts'

type Pair = Pick<KeyValue, 'key' | 'value'>

const SETTINGS = '/settings'

const automatic = (batched: boolean): Uint8Array => utf8(JSON.stringify({ batched, autoBatched: batched }))
const isAutomatic = (value: Uint8Array): boolean => [true, false].some((on) => equalBytes(value, automatic(on)))
const isSettingsKey = ({ key }: Pick<Pair, 'key'>): boolean => latin1(key).endsWith(SETTINGS)

/** Whether the servers have written all of these keys by themselves. */
export async function areAutoSettings(space: Client, keys: readonly Pick<Pair, 'key'>[]): Promise<boolean> {
  if (!keys.every(isSettingsKey)) return false
  for (const { key } of keys) {
    const stored = await space.with({ codec: codecs.bytes }).get(key)
    if (stored !== undefined && !isAutomatic(stored.value)) return false
  }
  return true
}

/** Writes the saved settings among these pairs over automatic ones. */
export async function replaceAutoSettings(space: Client, saved: readonly Pair[]): Promise<void> {
  const view = space.with({ codec: codecs.bytes })
  const replacement = ({ key, value }: Pair) => {
    const replace = (batched: boolean) =>
      view
        .txn()
        .if(view.when(key).value.equals(automatic(batched)))
        .do(view.op.put(key, withPacking(value, batched)))
    return replace(true).else(replace(false).nested())
  }
  const operations: Operation<unknown>[] = []
  for (const pair of saved) {
    if (!isSettingsKey(pair) || pair.value.length > MAX_SETTINGS_BYTES || isAutomatic(pair.value)) continue
    if (chosenPackingIn(pair.value) !== false) operations.push(replacement(pair).nested())
    else {
      const outcome = await replacement(pair).commit()
      // This unpacks what producers have pushed meanwhile.
      if (outcome.succeeded || outcome.results[0].succeeded)
        await space.queue(pair.key.subarray(0, -SETTINGS.length)).configure({ batched: false })
    }
  }
  if (operations.length > 0) await space.writeMany(operations)
}

/** The value of `batched`, if a user has set it. */
function chosenPackingIn(settings: Uint8Array): unknown {
  const fields = jsonObjectIn(settings)
  return fields === undefined || isAutoBatched(fields) ? undefined : fields['batched']
}

/** Producers may have packed jobs already, which older clients find only while the settings say so. */
function withPacking(saved: Uint8Array, batched: boolean): Uint8Array {
  const fields = jsonObjectIn(saved)
  if (fields === undefined || !areQueueSettings(withoutRestoreMark(fields)) || chosenPackingIn(saved) !== undefined)
    return saved
  const merged = utf8(JSON.stringify({ ...fields, batched, autoBatched: batched }))
  return merged.length <= MAX_SETTINGS_BYTES ? merged : saved
}
