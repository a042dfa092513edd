// Copies the type declarations that the package's entry points need to `dist/src`, where `exports` names them.
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('..', import.meta.url))
/** Where tsc writes the declarations of all sources. */
export const ALL_DECLARATIONS = join(root, 'dist', 'declarations')
const emitted = join(ALL_DECLARATIONS, 'src')
const shipped = join(root, 'dist', 'src')

const NAMED_BINDINGS = /^(import|export) (type )?\{([^}/]*)\} from '(\.[^']*)';$/gm
const RELATIVE_SPECIFIER = /(?:from |import ?\(?)['"](\.[^'"]*\.ts)['"]/g

const fileOf = (importer, specifier) => resolve(dirname(importer), specifier.replace(/\.ts$/, '.d.ts'))

function specifierOf(importer, file) {
  const path = relative(dirname(importer), file)
    .replaceAll('\\', '/')
    .replace(/\.d\.ts$/, '.ts')
  return path.startsWith('.') ? path : `./${path}`
}

/** Parses `a, b as c, type D`. */
function bindingsOf(list) {
  const bindings = list.matchAll(/(type )?([\w$]+)(?: as ([\w$]+))?/g)
  return Array.from(bindings, ([, modifier = '', name, alias = name]) => ({ modifier, name, alias }))
}

const reExports = new Map()

function reExportsOf(file) {
  if (reExports.has(file)) return reExports.get(file)
  const found = new Map()
  for (const [, keyword, , list, specifier] of readFileSync(file, 'utf8').matchAll(NAMED_BINDINGS)) {
    if (keyword !== 'export') continue
    for (const { name, alias } of bindingsOf(list)) found.set(alias, { file: fileOf(file, specifier), name })
  }
  reExports.set(file, found)
  return found
}

/** Follows re-exports to the file that declares a name. */
function declarationOf(binding) {
  const next = reExportsOf(binding.file).get(binding.name)
  return next === undefined ? binding : declarationOf(next)
}

/** Imports each name from the file that declares it. One type from a barrel would need those of its whole module. */
function bypassBarrels(file, text) {
  return text.replace(NAMED_BINDINGS, (_statement, keyword, type = '', list, specifier) => {
    const byFile = new Map()
    for (const { modifier, name, alias } of bindingsOf(list)) {
      const declared = declarationOf({ file: fileOf(file, specifier), name })
      const binding = declared.name === alias ? alias : `${declared.name} as ${alias}`
      byFile.set(declared.file, [...(byFile.get(declared.file) ?? []), modifier + binding])
    }
    const statements = Array.from(
      byFile,
      ([from, bindings]) => `${keyword} ${type}{ ${bindings.join(', ')} } from '${specifierOf(file, from)}';`,
    )
    return statements.join('\n')
  })
}

export function shipDeclarations() {
  for (const file of readdirSync(shipped, { recursive: true, encoding: 'utf8' }))
    if (file.endsWith('.d.ts')) rmSync(join(shipped, file))
  const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  const entryPoints = JSON.stringify(exports).match(/(?<=dist\/src\/)[\w-]+\.d\.ts/g)
  const needed = new Set(entryPoints.map((name) => join(emitted, name)))
  // A set's iterator also visits what is added meanwhile.
  for (const file of needed) {
    const text = bypassBarrels(file, readFileSync(file, 'utf8'))
    for (const [, specifier] of text.matchAll(RELATIVE_SPECIFIER)) needed.add(fileOf(file, specifier))
    const copy = join(shipped, relative(emitted, file))
    mkdirSync(dirname(copy), { recursive: true })
    writeFileSync(copy, text)
  }
}
