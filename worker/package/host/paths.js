// The paths of directories, as the option `dir` has them.

/**
 * The segments of a path, which are the same for `a/b`, `./a/b` and `a//b/`.
 *
 * @param {string} dir
 */
export const partsOf = (dir) => dir.split('/').filter((part) => part !== '' && part !== '.');
