/**
 * Opens LMDB file images in a child process, because a corrupt file may crash it. A verdict is the recovered workload
 * step, or an error.
 */
import { spawn } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { PROGRAM } from './workload.testkit.ts'

export type Image = {
  readonly image: Uint8Array
  /** The file must contain at least this step. */
  readonly floor: number
  /** The program continues up to this step and checks the file again. */
  readonly last?: number
}

export const ENDED = 'it ended the program'

export class Checker {
  private readonly directory: string
  private count = 0

  constructor(directory: string) {
    this.directory = directory
  }

  async verdicts(images: Iterable<Image>): Promise<string[]> {
    const verdicts: string[] = []
    let program: Program | undefined
    for (const { image, floor, last = 0 } of images) {
      const at = join(this.directory, `image-${this.count++}`)
      mkdirSync(at)
      writeFileSync(join(at, 'data.mdb'), image)
      program ??= checkerProcess()
      const verdict = await program.next(`${at} ${floor} ${last}`)
      // After a broken invariant, the program prints it and ends.
      if (verdict === undefined || verdict.startsWith('failed ')) program = undefined
      verdicts.push(verdict ?? ENDED)
    }
    program?.end()
    return verdicts
  }
}

type Program = { next: (line: string) => Promise<string | undefined>; end: () => void }

function checkerProcess(): Program {
  const child = spawn(process.execPath, [PROGRAM, 'check'], { stdio: ['pipe', 'pipe', 'ignore'] })
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
  child.stdin.on('error', () => {})
  return {
    async next(line) {
      child.stdin.write(`${line}\n`)
      const { value, done } = (await lines.next()) as IteratorResult<string, undefined>
      return done === true ? undefined : value
    },
    end: () => void child.kill('SIGKILL'),
  }
}
