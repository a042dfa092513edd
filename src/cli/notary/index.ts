/** `skein notary prove`, `verify` and `audit`: the uses of a space's transparency log. */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { text, utf8 } from '../../platform/base/index.ts'
import { audit, openJournal, readTreeMetadata, type Audit, type Journal } from '../../ops/notary/index.ts'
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

/** How long an audit waits for the notary to sign something, if the space has unsigned changes. */
const SIGNING_WAIT_MS = 10_000
const POLL_MS = 100
const ATTEMPTS = 5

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

/** Audits the space against the notary's Merkle tree. Exits with 1 if they differ, or the tree no longer follows it. */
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
    let journal = await openJournal(world.disk, directory, note)
    return await withSpace(parsed, async (client) => {
      let result = await audit(client, journal)
      // A running notary may have signed the compacted changes since its tree was read.
      for (let attempt = 1; attempt < ATTEMPTS && result.hasGap && (await hasGrown(journal, directory)); attempt++) {
        await journal.close()
        journal = await openJournal(world.disk, directory, note)
        result = await audit(client, journal)
      }
      const problem = await whyIncomplete(result, journal, directory, parsed)
      const differences = result.differences.map(({ revision, key }) => ({ revision, key: key && text(key) }))
      if (output.json) output.object({ ...result, differences, problem })
      else {
        printAudit(result, output)
        if (problem !== undefined) output.print(printable(problem))
      }
      return differences.length === 0 && problem === undefined ? EXIT.ok : EXIT.refused
    })
  } finally {
    world.stop()
  }
}

const hasGrown = async ({ checkpoint }: Journal, directory: string): Promise<boolean> =>
  (await readFile(join(directory, 'checkpoint'), 'utf8')) !== checkpoint

async function whyIncomplete(
  { hasGap, unsigned, to, differences }: Audit,
  journal: Journal,
  directory: string,
  parsed: Parsed,
): Promise<string | undefined> {
  const { note } = journal
  if (note.ended !== undefined) return `the tree has ended: ${note.ended}`
  if (hasGap) return `changes after revision ${to} were compacted before they were signed`
  if (unsigned === 0 || differences.length > 0 || parsed.flag('allow-unsigned')) return undefined
  for (let waitedMs = 0; waitedMs < SIGNING_WAIT_MS; waitedMs += POLL_MS) {
    if (await hasGrown(journal, directory)) return undefined
    await setTimeout(POLL_MS)
  }
  return 'the notary is not signing new changes: check that it runs, or give --allow-unsigned'
}

function printAudit({ from, to, equal, differences, ...counts }: Audit, output: Output): void {
  const { equalKeys, olderKeys, unindexed, unsigned } = counts
  for (const { revision, key } of differences) {
    const what = key === undefined ? 'a signed change is missing' : `${printable(text(key))} is not as it was signed`
    output.print(`revision ${revision}: ${what}`)
  }
  if (olderKeys > 0) output.print(`not compared: ${olderKeys} live keys that are older than the tree`)
  if (unsigned > 0) output.print(`not compared: ${unsigned} revisions that are not signed yet`)
  if (unindexed > 0)
    output.print(
      `${unindexed} signed changes have no record of their key: once compacted, their removal goes unnoticed`,
    )
  if (equalKeys > 0 || differences.length === 0) output.print(`${equalKeys} live keys are as they were signed`)
  if (to === 0) output.print('no history could be compared: nothing is signed yet')
  else if (from > to) output.print(`no history could be compared: it is compacted before revision ${from}`)
  else output.print(`compared revisions ${from} to ${to}: ${equal} changes are as they were signed`)
}
