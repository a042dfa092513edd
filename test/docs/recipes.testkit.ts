/** Reads the recipes of docs/guides/frameworks.md, and runs applications as their users would. */
import assert from 'node:assert/strict'
import { execFile, spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { request, type IncomingMessage } from 'node:http'
import { connect } from 'node:net'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { repository } from '../architecture/sources.ts'
import { manual } from './pages.testkit.ts'

const PATIENCE_MS = 120_000

export type Files = Readonly<Record<string, string>>

/** The files of a section, each named by its first line. */
export function recipeOf(heading: string): Files {
  const page = readFileSync(join(manual(), 'docs/guides/frameworks.md'), 'utf8')
  const section = page.split(/^## /m).find((one) => one.startsWith(`${heading}\n`)) ?? assert.fail(heading)
  const blocks = [...section.matchAll(/^```[jt]s\n\/\/ (\S+)\n([^]*?)^```$/gm)]
  return Object.fromEntries(blocks.map(([, name = '', code = '']) => [name, code]))
}

/** The job `slow` outlasts the drain of the HTTP server, and then needs Skein. */
const HANDLER = `{
  if (job.value === 'slow') {
    await new Promise((resume) => { process.once('SIGTERM', () => setTimeout(resume, 2_000)); console.log('slow job began') })
    await job.transact(async () => undefined)
  }
  console.log('sent to', job.value)
}`

/** An embedded recipe with a port of its own, on any disk, and with a handler that `assertDrains` can keep busy. */
export function embeddedRecipeOf(heading: string, port: number): Files {
  const adapt = (code: string): string =>
    code
      .replace('dataDirectory:', `allowEphemeral: true, listen: '127.0.0.1:${port}', dataDirectory:`)
      .replace("console.log('sent to', job.value)", HANDLER)
  return Object.fromEntries(Object.entries(recipeOf(heading)).map(([name, code]) => [name, adapt(code)]))
}

export function writeFiles(directory: string, files: Files): void {
  for (const [name, code] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true })
    writeFileSync(join(directory, name), code)
  }
}

export async function assertTypes(paths: readonly string[]): Promise<void> {
  const settings = ['--ignoreConfig', '--strict', '--noEmit', '--skipLibCheck', '--experimentalDecorators']
  const modules = ['--module', 'esnext', '--moduleResolution', 'bundler', '--target', 'es2022', '--types', 'node']
  const tsc = join(repository(), 'node_modules/typescript/bin/tsc')
  const run = promisify(execFile)(process.execPath, [tsc, ...settings, ...modules, ...paths])
  await run.catch(({ stdout }) => assert.fail(stdout))
}

/** A Node.js program. It leads a process group, because a development server has children. */
export class Application {
  /** Both streams. */
  output = ''
  readonly child: ChildProcess
  /** The exit code or signal. */
  readonly exited: Promise<number | string>
  #hasExited = false

  constructor(cwd: string, args: readonly string[], variables: Files = {}, launcher: readonly string[] = []) {
    const env = { ...process.env, HOST: '127.0.0.1', ...variables }
    const [program = '', ...words] = [...launcher, process.execPath, ...args]
    this.child = spawn(program, words, { cwd, env, detached: true })
    for (const stream of [this.child.stdout, this.child.stderr])
      stream?.setEncoding('utf8').on('data', (text: string) => (this.output += text))
    this.exited = once(this.child, 'close').then(([code, signal]) => {
      this.#hasExited = true
      return code ?? signal
    })
  }

  async until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    const deadline = AbortSignal.timeout(PATIENCE_MS)
    while (!(await condition())) {
      if (this.#hasExited || deadline.aborted) assert.fail(`never came true: ${what}\n${this.output}`)
      await sleep(100)
    }
  }

  async prints(text: string): Promise<void> {
    await this.until(`it prints ${text}`, () => this.output.includes(text))
  }

  async exits(): Promise<number | string> {
    await this.until('it exits', () => this.#hasExited)
    return this.exited
  }

  async kill(): Promise<void> {
    if (!this.#hasExited && this.child.pid !== undefined) process.kill(-this.child.pid, 'SIGKILL')
    await this.exited
  }
}

export async function isListening(port: number): Promise<boolean> {
  const socket = connect(port, '127.0.0.1')
  return once(socket, 'connect')
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy())
}

/** Posts to `/mails`. `meanwhile` runs when the application has the request's headers, but not its body. */
export async function postMail(
  app: Application,
  port: number,
  to: string,
  meanwhile?: () => Promise<void>,
): Promise<void> {
  // SvelteKit rejects a form from another origin, and assumes a TLS proxy in production.
  const origin = `https://127.0.0.1:${port}`
  const headers = { 'content-type': 'text/plain', 'content-length': to.length, origin, expect: '100-continue' }
  const posting = request(`http://127.0.0.1:${port}/mails`, { method: 'POST', headers, agent: false })
  const sent = once(posting, 'continue')
    .then(meanwhile)
    .then(() => posting.end(to))
  const [[response]] = await Promise.all([once(posting, 'response') as Promise<[IncomingMessage]>, sent])
  assert.match((await response.toArray()).join(''), /^\{\s*"id": ?"/, `status ${response.statusCode}\n${app.output}`)
}

/** Runs a job, and sends SIGTERM during a request and another job. Both must finish before the process exits. */
export async function assertDrains(app: Application, port: number, exit: number | string = 0): Promise<void> {
  await app.until('it listens', async () => isListening(port))
  await postMail(app, port, 'ann')
  await app.prints('sent to ann')
  await postMail(app, port, 'slow')
  await app.prints('slow job began')
  await postMail(app, port, 'late', async () => {
    app.child.kill('SIGTERM')
    await app.until('it stops listening', async () => !(await isListening(port)))
  })
  assert.equal(await app.exits(), exit, app.output)
  assert.match(app.output, /sent to slow/)
  assert.doesNotMatch(app.output, /SkeinWarning|SkeinError/)
}
