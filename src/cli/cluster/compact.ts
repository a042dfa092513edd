/** `skein compact REVISION` deletes the history before a revision. */
import type { Client } from '../../client/index.ts'
import { failure, SkeinError } from '../../platform/base/index.ts'
import { EXIT, usage } from '../exit.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'

export async function compact(client: Client, parsed: Parsed, output: Output): Promise<number> {
  const [text, ...extra] = parsed.positionals
  const revision = Number(text)
  if (text === undefined || extra.length > 0 || !/^\d+$/.test(text) || !Number.isSafeInteger(revision))
    usage(
      `skein compact takes a revision, not ${JSON.stringify(parsed.positionals.join(' '))}; the history before it can then no longer be read`,
    )
  try {
    await client.compact(revision, { physical: parsed.flag('physical') })
  } catch (error) {
    if (!(error instanceof SkeinError) || error.code !== 'compacted') throw error
    const hint = 'Nothing to do: the history before it is already deleted. To delete more, give a newer revision.'
    throw new SkeinError({ ...failure('compacted', error.message), hint }, { cause: error })
  }
  if (output.json) output.object({ compacted: revision })
  else output.print(`compacted at revision ${revision}`)
  return EXIT.ok
}
