// The format of all scripts that are not listed in older-scripts.txt.

export default {
  printWidth: 100,
  singleQuote: true,
  // Tests have programs and pages in templates, and compare some of them as text.
  embeddedLanguageFormatting: 'off',
};
