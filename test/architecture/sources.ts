/**
 * Reads the project's TypeScript sources for the architecture rules: as they are written, and with comments and the insides of
 * strings and regular expressions blanked out. So prose cannot break a rule about code. Lines and columns stay the same.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

export type Source = {
  /** Relative to the repository, with `/`. */
  readonly path: string
  readonly text: string
  /** `text` without comments, and with the insides of literals blanked. */
  readonly code: string
}

/** What the present character belongs to. Template literals nest, because `${}` holds code again. */
type Mode = 'code' | 'line' | 'block' | 'single' | 'double' | 'template' | 'regex' | 'class'

/** After one of these a `/` begins a regular expression, not a division. After `<` it ends an element of a page. */
const BEFORE_REGEX = /(?:^|[(,=:[!&|?{};+\-*%~^>]|\b(?:return|typeof|case|in|of|do|else|void|delete|await|yield))\s*$/

/** Blanks everything that is not code. Quotes stay, so that a literal is still seen to be one. */
export function blank(text: string): string {
  const out: string[] = []
  const templates: number[] = []
  let mode: Mode = 'code'
  let depth = 0
  let recent = ''

  const put = (character: string): void => {
    out.push(character)
    recent = (recent + character).slice(-24)
  }
  const hide = (character: string): void => void out.push(character === '\n' ? '\n' : ' ')

  for (let at = 0; at < text.length; at++) {
    const character = text[at] ?? ''
    const following = text[at + 1] ?? ''
    switch (mode) {
      case 'code':
        if (character === '/' && (following === '/' || following === '*')) {
          mode = following === '/' ? 'line' : 'block'
          hide(character)
          hide(following)
          at++
        } else if (character === '/' && following !== '>' && BEFORE_REGEX.test(recent)) {
          mode = 'regex'
          put(character)
        } else {
          if (character === "'") mode = 'single'
          else if (character === '"') mode = 'double'
          else if (character === '`') mode = 'template'
          else if (character === '{') depth++
          else if (character === '}') {
            if (templates.at(-1) === depth) {
              templates.pop()
              mode = 'template'
            } else depth--
          }
          put(character)
        }
        break
      case 'line':
        if (character === '\n') {
          mode = 'code'
          put(character)
        } else hide(character)
        break
      case 'block':
        hide(character)
        if (character === '*' && following === '/') {
          hide(following)
          at++
          mode = 'code'
        }
        break
      case 'single':
      case 'double':
      case 'template':
      case 'regex':
      case 'class':
        if (character === '\\') {
          hide(character)
          hide(following)
          at++
        } else if (mode === 'template' && character === '$' && following === '{') {
          hide(character)
          put(following)
          at++
          templates.push(depth)
          mode = 'code'
        } else if (mode === 'regex' && character === '[') {
          mode = 'class'
          hide(character)
        } else if (mode === 'class') {
          if (character === ']') mode = 'regex'
          hide(character)
        } else if (character === { single: "'", double: '"', template: '`', regex: '/' }[mode]) {
          mode = 'code'
          put(character)
        } else hide(character)
        break
      default:
        mode satisfies never
    }
  }
  return out.join('')
}

export function source(path: string, text: string): Source {
  // Blanking all files takes seconds, and most tests need only some of them.
  let code: string | undefined
  return {
    path,
    text,
    get code() {
      return (code ??= blank(text))
    },
  }
}

/** Returns the repository that holds this compiled file: the nearest folder above it that has a package.json. */
export function repository(): string {
  let folder = dirname(fileURLToPath(import.meta.url))
  while (!existsSync(join(folder, 'package.json'))) {
    if (folder === dirname(folder)) throw new Error('no package.json above the compiled tests')
    folder = dirname(folder)
  }
  return folder
}

/** Returns every TypeScript source of the project below `root`. */
export function readSources(root: string): Source[] {
  const sources: Source[] = []
  for (const top of ['src', 'web', 'test', 'bench']) {
    if (!existsSync(join(root, top))) continue
    for (const name of readdirSync(join(root, top), { recursive: true, encoding: 'utf8' }).sort()) {
      if (!/(?<!\.d)\.tsx?$/.test(name)) continue
      const path = `${top}/${name.replaceAll('\\', '/')}`
      sources.push(source(path, readFileSync(join(root, path), 'utf8')))
    }
  }
  return sources
}

/** Returns the number of the line that holds the character at `at`. */
export function lineOf(text: string, at: number): number {
  let line = 1
  for (let i = text.indexOf('\n'); i >= 0 && i < at; i = text.indexOf('\n', i + 1)) line++
  return line
}

/** Returns whether a file is a test, or only tests use it. */
export function isTest(path: string): boolean {
  return path.startsWith('test/') || path.endsWith('.test.ts') || path.endsWith('.testkit.ts')
}

export type Import = { readonly specifier: string; readonly at: number }

/** Returns every module that a file names in an import or export, static or dynamic. */
export function importsOf({ text, code }: Source): Import[] {
  const found: Import[] = []
  for (const match of code.matchAll(/(?:\bfrom\s*|\bimport\s*\(\s*|^\s*import\s*)(['"])/gm)) {
    const open = match.index + match[0].length
    found.push({ specifier: text.slice(open, text.indexOf(match[1] ?? '', open)), at: open })
  }
  return found
}

/** Returns where a relative specifier in the file `from` leads, as a path in the repository. */
export function resolvePath(from: string, specifier: string): string {
  const parts = from.split('/').slice(0, -1)
  for (const part of specifier.split('/')) {
    if (part === '..') parts.pop()
    else if (part !== '.') parts.push(part)
  }
  return parts.join('/')
}
