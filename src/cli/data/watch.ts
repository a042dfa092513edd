/** `skein watch`: prints changes to a key or range as they happen, across server failures. */
import type { Client, WatchEvent } from '../../client/index.ts'
import { EXIT, usage } from '../exit.ts'
import { keyValueJson, RANGE_OPTIONS, rangeOf, show } from './kv.ts'
import { commandName } from '../command-name.ts'
import { flag, option, type OptionSpecs, type Parsed } from '../options.ts'
import { onStdoutClosed, type Output } from '../output.ts'
import { listenForStop } from '../../ops/node/index.ts'

export const WATCH_OPTIONS: OptionSpecs = {
  ...RANGE_OPTIONS,
  rev: option('REVISION', 'start at this revision (default: the next change)'),
  prev: flag('also print the previous value'),
  'no-put': flag('print only deletes'),
  'no-delete': flag('print only puts'),
  existing: flag('available spaces: first print all existing values'),
  after: option(
    'TOKEN',
    'available spaces: resume after the change with this token, which --json prints (default: the next change)',
  ),
}

/** Warn if the watch is not established within this time, which is enough even on a busy machine. */
const WARN_AFTER_MS = 3_000

export async function watch(client: Client, parsed: Parsed, output: Output): Promise<number> {
  if (parsed.flag('existing') || parsed.text('after') !== undefined)
    usage('--existing and --after are for available spaces; in a strong space, use --rev R')
  const startRevision = parsed.number('rev', 1, Number.MAX_SAFE_INTEGER)
  const watched = client.watch({
    ...rangeOf('watch', parsed),
    ...(startRevision !== undefined && { startRevision }),
    prevKv: parsed.flag('prev'),
    noPut: parsed.flag('no-put'),
    noDelete: parsed.flag('no-delete'),
  })
  const silence = setTimeout(() => {
    output.progress(`skein: no server has answered yet; the watch begins once one does. See: ${commandName()} status`)
  }, WARN_AFTER_MS)
  const signals = listenForStop()
  void signals.requested.then(() => watched.close())
  onStdoutClosed(() => watched.close())
  try {
    // A failure to establish the watch is ignored here, because iterating over its events throws the same error.
    watched.started
      .then((revision) =>
        output.progress(`skein: watching from revision ${startRevision ?? revision + 1}; Ctrl-C stops it`),
      )
      .catch(() => undefined)
      .finally(() => clearTimeout(silence))
    for await (const { events } of watched) for (const event of events) print(event, output)
    return EXIT.ok
  } finally {
    clearTimeout(silence)
    signals.release()
    watched.close()
  }
}

/** Prints the same lines as etcdctl: PUT or DELETE, the previous key and value if wanted, the key, and the value. */
function print({ type, kv, prevKv }: WatchEvent, output: Output): void {
  if (output.json) return output.object({ type, ...keyValueJson(kv), ...(prevKv && { prev: keyValueJson(prevKv) }) })
  output.print(type === 'put' ? 'PUT' : 'DELETE')
  if (prevKv !== undefined) {
    output.print(show(prevKv.key, output))
    output.print(show(prevKv.value, output))
  }
  output.print(show(kv.key, output))
  output.print(show(kv.value, output))
}
