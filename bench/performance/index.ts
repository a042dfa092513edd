/**
 * `npm run bench -- performance [SECTION...] [--write]` prints the tables of docs/performance.md, and with `--write` updates
 * that page after each section, and then the README's figures. Sections run in separate processes, so one that fails or
 * hangs does not affect the others; the exit code is then 1.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { setupOf, updatePage, type Block } from './page.ts'
import { updateReadme } from './readme.ts'
import type { Effort } from './section.ts'
import { SECTIONS } from './sections.ts'

const CHILD = fileURLToPath(new URL('child.js', import.meta.url))
const PAGE = new URL('../../../docs/performance.md', import.meta.url)
const README = new URL('../../../README.md', import.meta.url)
/** About twice what the longest section takes on two idle cores. */
const SECTION_LIMIT_MS = 660_000

export async function benchPerformance(wanted: readonly string[], effort: Effort, shouldWrite: boolean): Promise<void> {
  const all = SECTIONS.filter(({ measure }) => measure !== undefined).map(({ name }) => name)
  if (shouldWrite && effort !== 'full') throw new Error(`--write cannot be combined with --${effort}`)
  const blocks: Block[] = []
  const failed: string[] = []
  for (const name of chosen(wanted, all)) {
    const block = await runSection([effort, name])
    if (block === undefined) failed.push(name)
    else {
      blocks.push(block)
      if (shouldWrite) writeFileSync(PAGE, updatePage(readFileSync(PAGE, 'utf8'), [block], all))
    }
  }
  if (blocks.length > 0) console.log(setupOf(blocks, effort))
  if (failed.length > 0) {
    console.error(
      `\nFAILED. To rerun: npm run bench -- performance ${failed.join(' ')}${shouldWrite ? ' --write' : ''}`,
    )
    process.exitCode = 1
  }
  if (shouldWrite && blocks.some(({ name }) => name === 'embedded'))
    writeFileSync(README, updateReadme(readFileSync(README, 'utf8'), readFileSync(PAGE, 'utf8')))
}

/** Compares with the version of Skein that is built in `directory`. */
export async function benchOtherBuild(directory: string, wanted: readonly string[], effort: Effort): Promise<void> {
  const all = SECTIONS.filter(({ beside }) => beside !== undefined).map(({ name }) => name)
  for (const name of chosen(wanted, all)) {
    const block = await runSection([effort, name, resolve(directory)])
    if (block === undefined) process.exitCode = 1
    else console.log(`Other programs used ${block.othersPercent} % of the cores.`)
  }
}

function chosen(wanted: readonly string[], all: readonly string[]): readonly string[] {
  const unknown = wanted.find((name) => !all.includes(name))
  if (unknown !== undefined) throw new Error(`unknown section ${unknown}: choose from ${all.join(', ')}`)
  return wanted.length > 0 ? wanted : all
}

/** Prints the section. Returns undefined if it failed. */
async function runSection(args: readonly [Effort, string, ...string[]]): Promise<Block | undefined> {
  const [, name] = args
  const startMs = performance.now()
  console.error(`Measuring ${name}, which takes up to seven minutes...`)
  // Not `startProcess`, whose SIGKILL would keep the child from killing its servers.
  const { execArgv = [] } = SECTIONS.find((section) => section.name === name) ?? {}
  const child = spawn(process.execPath, [...execArgv, CHILD, ...args], {
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    timeout: SECTION_LIMIT_MS,
  })
  const received: Block[] = []
  child.once('message', (message) => received.push(message as Block))
  await once(child, 'close')
  const [block] = received
  const outcome = block !== undefined ? 'done' : child.killed ? 'timed out' : 'failed'
  console.error(`${name}: ${outcome} after ${Math.round((performance.now() - startMs) / 1_000)} s\n`)
  if (block !== undefined) console.log(`${block.markdown}\n`)
  return block
}
