package main

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	v1 "github.com/opencontainers/image-spec/specs-go/v1"
)

// tag is the tag of the image: mqadmin:latest.
const tag = "latest"

// image is an OCI image layout in the making.
type image struct {
	version string
	created time.Time
	blobs   []blob
	index   v1.Index // one manifest for each processor
	classic []classicImage
}

// classicImage is an entry of manifest.json. Docker's classic image store reads that file instead
// of the OCI index.
type classicImage struct {
	Config           string
	RepoTags, Layers []string
}

type blob struct {
	digest digest.Digest
	data   []byte
}

func newImage(version string, created time.Time) *image {
	return &image{version: version, created: created, index: v1.Index{Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: v1.MediaTypeImageIndex}}
}

// config is an image's configuration with Docker's health check, which OCI does not have.
type config struct {
	v1.Image
	Config settings `json:"config"`
}

type settings struct {
	v1.ImageConfig
	Healthcheck healthcheck
}

// healthcheck is run in the container; times are in nanoseconds.
type healthcheck struct {
	Test                           []string
	Interval, Timeout, StartPeriod time.Duration
	Retries                        int
}

func (i *image) add(arch string, entries []entry) error {
	var zipped bytes.Buffer
	plain := digest.Canonical.Digester()
	if err := pack(entries, i.created, &zipped, plain.Hash()); err != nil {
		return err
	}
	layer := i.blob(v1.MediaTypeImageLayerGzip, zipped.Bytes())
	platform := v1.Platform{OS: "linux", Architecture: arch}
	conf, err := i.json(v1.MediaTypeImageConfig, config{
		Image: v1.Image{
			Created: &i.created, Platform: platform,
			RootFS:  v1.RootFS{Type: "layers", DiffIDs: []digest.Digest{plain.Digest()}},
			History: []v1.History{{Created: &i.created, CreatedBy: "make image"}},
		},
		Config: settings{
			ImageConfig: v1.ImageConfig{
				User: fmt.Sprintf("%d:%d", user, user), WorkingDir: "/var/lib/mqadmin", StopSignal: "SIGTERM",
				Entrypoint:   []string{"/usr/bin/broker"},
				Cmd:          []string{"console"},
				Env:          []string{"PATH=/usr/bin"},
				ExposedPorts: map[string]struct{}{"1883/tcp": {}, "8888/tcp": {}, "8890/tcp": {}, "44053/tcp": {}},
				Volumes:      map[string]struct{}{"/var/lib/mqadmin": {}, "/run/mqadmin": {}},
				Labels: map[string]string{
					v1.AnnotationTitle: "mqadmin", v1.AnnotationDescription: "Clustered MQTT broker", v1.AnnotationVersion: i.version,
					v1.AnnotationLicenses: "Apache-2.0", v1.AnnotationSource: "https://github.com/mqadmin/mqadmin",
				},
			},
			Healthcheck: healthcheck{
				Test: []string{"CMD", "/usr/bin/mqadmin", "node", "ping"}, Interval: 30 * time.Second, Timeout: 10 * time.Second,
				StartPeriod: time.Minute, Retries: 3,
			},
		},
	})
	if err != nil {
		return err
	}
	manifest, err := i.json(v1.MediaTypeImageManifest, v1.Manifest{
		Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: v1.MediaTypeImageManifest, Config: conf, Layers: []v1.Descriptor{layer},
	})
	manifest.Platform = &platform
	i.index.Manifests = append(i.index.Manifests, manifest)
	// A tag of the classic store has one processor. The plain tag is for the first one.
	tags := []string{"mqadmin:" + tag + "-" + arch}
	if len(i.classic) == 0 {
		tags = append(tags, "mqadmin:"+tag)
	}
	i.classic = append(i.classic, classicImage{Config: blobPath(conf.Digest), RepoTags: tags, Layers: []string{blobPath(layer.Digest)}})
	return err
}

func blobPath(d digest.Digest) string {
	return v1.ImageBlobsDir + "/" + d.Algorithm().String() + "/" + d.Encoded()
}

func (i *image) blob(mediaType string, data []byte) v1.Descriptor {
	b := blob{digest.FromBytes(data), data}
	i.blobs = append(i.blobs, b)
	return v1.Descriptor{MediaType: mediaType, Digest: b.digest, Size: int64(len(data))}
}

func (i *image) json(mediaType string, v any) (v1.Descriptor, error) {
	data, err := json.Marshal(v)
	return i.blob(mediaType, data), err
}

// write writes the archive, which `docker load`, `podman load` and `skopeo copy` read.
func (i *image) write(out io.Writer) error {
	all, err := i.json(v1.MediaTypeImageIndex, i.index)
	if err != nil {
		return err
	}
	all.Annotations = map[string]string{v1.AnnotationRefName: tag, "io.containerd.image.name": "docker.io/library/mqadmin:" + tag}
	index, err := json.Marshal(v1.Index{Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: v1.MediaTypeImageIndex, Manifests: []v1.Descriptor{all}})
	if err != nil {
		return err
	}
	layout, err := json.Marshal(v1.ImageLayout{Version: v1.ImageLayoutVersion})
	if err != nil {
		return err
	}
	classic, err := json.Marshal(i.classic)
	if err != nil {
		return err
	}
	w := tar.NewWriter(out)
	put := func(name string, data []byte) {
		if err == nil {
			err = w.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(data)), ModTime: i.created})
		}
		if err == nil {
			_, err = w.Write(data)
		}
	}
	put(v1.ImageLayoutFile, layout)
	put(v1.ImageIndexFile, index)
	put("manifest.json", classic)
	for _, b := range i.blobs {
		put(blobPath(b.digest), b.data)
	}
	if err != nil {
		return err
	}
	return w.Close()
}
