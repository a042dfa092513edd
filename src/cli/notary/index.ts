/** `skein notary prove`, `verify` and `audit`: the uses of a space's transparency log. */
import { text, utf8 } from '../../platform/base/index.ts'
import { audit, openJournal, readTreeMetadata } from '../../ops/notary/index.ts'
import { openNotary, verifyProof, type Change } from '../../ops/proof/index.ts'
import { openNodeWorld } from '../../platform/world/node/index.ts'
import { spaceName, withSpace } from '../client-session.ts'
import { readOptionFile } from '../option-files.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import { commandName } from '../command-name.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { printable } from '../printable.ts'
import { DEFAULT_LISTEN } from './defaults.ts'

export async function prove(words: readonly string[], parsed: Parsed, output: Output): Promise<number> {
  const change = changeOf(parsed, words, 'prove')
  const proof = await openNotary({ url: urlOf(parsed), key: keyOf(parsed) }).prove(change)
  if (output.json) output.object({ proof })
  else output.raw(utf8(proof))
  return EXIT.ok
}

export async function verify(
  [file = '', ...words]: readonly string[],
  parsed: Parsed,
  output: Output,
): Promise<number> {
  const change = changeOf(parsed, words, 'verify FILE')
  // The signature covers lines that end in LF, which mail and Windows change.
  const proof = `${readOptionFile(file, 'verify')
    .replaceAll(/[ \t\r]+$/gm, '')
    .trim()}\n`
  const { origin, size } = await verifyProof(proof, change, [keyOf(parsed)])
  if (output.json) output.object({ origin, size })
  else output.print(`true: ${origin} has signed this change, as one of ${size}`)
  return EXIT.ok
}

function urlOf(parsed: Parsed): string {
  const url = parsed.text('url') ?? `http://${DEFAULT_LISTEN}`
  return URL.canParse(url) && /^https?:/.test(url)
    ? url
    : usage(`--url takes an address like http://HOST:PORT, not ${url}`)
}

function keyOf(parsed: Parsed): string {
  return parsed.text('notary-key') ?? usage('give the key of the notary that you trust: --notary-key KEY')
}

function changeOf(parsed: Parsed, words: readonly string[], subcommand: string): Change {
  const [key, value, ...rest] = words
  const revision = parsed.number('rev', 1, Number.MAX_SAFE_INTEGER)
  const isDeleted = parsed.flag('deleted')
  if (key === undefined || revision === undefined || rest.length > 0 || (value === undefined) !== isDeleted)
    return usage(
      `usage: ${commandName()} notary ${subcommand} KEY VALUE --rev R --notary-key KEY (--deleted instead of VALUE)`,
    )
  return isDeleted ? { key, revision } : { key, value, revision }
}

/** Audits the cluster's uncompacted history against the notary's Merkle tree. Exits with 1 if they differ. */
export async function auditHistory(parsed: Parsed, output: Output): Promise<number> {
  const directory = parsed.text('dir') ?? usage('name the directory of the notary’s tree: --dir DIR')
  const world = openNodeWorld({
    onFail(violation) {
      throw violation
    },
  })
  try {
    const note = await readTreeMetadata(world.disk, directory)
    if (note === undefined) return refuse('not-found', `${directory} has no tree of a notary`)
    const space = spaceName(parsed) ?? 'default'
    if (note.space !== space)
      refuse(
        'data-mismatch',
        `${directory} has the tree of the space ${note.space}, not of ${space}`,
        `Add --space ${note.space}`,
      )
    const journal = await openJournal(world.disk, directory, note)
    return await withSpace(parsed, async (client) => {
      const { from, to, equal, differences } = await audit(client, journal)
      const found = differences.map(({ revision, key }) => ({ revision, key: key && text(key) }))
      if (output.json) output.object({ from, to, equal, differences: found })
      else {
        for (const { revision, key } of found)
          output.print(
            key === undefined
              ? `revision ${revision}: a signed change is missing`
              : `revision ${revision}: ${printable(key)} is not as it was signed`,
          )
        output.print(
          from > to
            ? `nothing could be compared: the history before revision ${from} is compacted`
            : `compared revisions ${from} to ${to}: ${equal} changes are as they were signed`,
        )
      }
      return found.length === 0 ? EXIT.ok : EXIT.refused
    })
  } finally {
    world.stop()
  }
}
